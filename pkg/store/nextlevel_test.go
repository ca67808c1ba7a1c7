package store

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
)

// releasedLevel is the highest cluster level of any release. testdata/levels.txt lists every field up to that level.
const releasedLevel = 9

// An older leader erases a field that it does not know, unless the field's level keeps it out of the cluster.
func TestLevelOfAFieldIsRecordedOrUnreleased(t *testing.T) {
	levels := map[string]uint32{}
	for _, doc := range []any{new(Tenant), new(Client), new(Scope), new(Keyset), new(JWKS)} {
		v := reflect.ValueOf(doc).Elem()
		setEachField(t, v, v.Type().Name(), func(path string) { levels[path], _ = newestMember(v, "") })
	}

	record, err := os.ReadFile("testdata/levels.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(record)) {
		var path string
		var want uint32
		if _, err := fmt.Sscan(line, &path, &want); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if levels[path] != want {
			t.Errorf("%s has level %d, but was released with level %d", path, levels[path], want)
		}
		delete(levels, path)
	}
	for path, level := range levels {
		if level <= releasedLevel {
			t.Errorf(`%s has level %d, which was released without it; give it omitempty and the tag level:"%d"`, path, level, releasedLevel+1)
		}
	}
}

// setEachField sets the innermost fields of v one at a time, and calls visit while each is set.
func setEachField(t *testing.T, v reflect.Value, path string, visit func(path string)) {
	defer v.SetZero()
	switch v.Kind() {
	case reflect.Struct:
		for _, f := range fieldsOf(v.Type()) {
			setEachField(t, v.FieldByIndex(f.index), path+"."+f.name, visit)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		setEachField(t, v.Elem(), path, visit)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		setEachField(t, v.Index(0), path, visit)
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		element := reflect.New(v.Type().Elem()).Elem()
		setEachField(t, element, path, func(path string) {
			v.SetMapIndex(reflect.Zero(v.Type().Key()), element)
			visit(path)
		})
	case reflect.Bool:
		v.SetBool(true)
		visit(path)
	default: // a number or a string
		one := reflect.ValueOf('1') // also valid as the only byte of raw JSON
		if !one.CanConvert(v.Type()) {
			t.Fatalf("cannot set %s, which is a %s", path, v.Type())
		}
		v.Set(one.Convert(v.Type()))
		visit(path)
	}
}

func TestLevelOfAValueNeverLowersThatOfAField(t *testing.T) {
	client := &Client{RedirectURIs: []string{"http://app.localhost/cb"}}
	for fieldLevel, want := range map[uint32]uint32{6: 7, 9: 9} {
		if got, _ := raiseForValues(client, fieldLevel, "field"); got != want {
			t.Errorf("a level %d field and a level 7 value need level %d, want %d", fieldLevel, got, want)
		}
	}
}

func TestLevelTagCanHaveTwoDigits(t *testing.T) {
	doc := struct {
		Field bool `json:"field,omitempty" level:"10"`
	}{true}
	if level, _ := LevelOf(&doc); level != 10 {
		t.Errorf("LevelOf = %d, want 10", level)
	}
}
