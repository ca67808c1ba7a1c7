package history

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestHeadEqualsEncodingJSON(t *testing.T) {
	for _, text := range []string{"", "client/acme/web", `<"a"&\>`, "é\u2028\n\x7f\xff"} {
		var c Change
		for _, f := range reflect.VisibleFields(reflect.TypeOf(c)) {
			switch v := reflect.ValueOf(&c).Elem().FieldByIndex(f.Index); v.Kind() {
			case reflect.String:
				v.SetString(text)
			case reflect.Bool:
				v.SetBool(text != "")
			case reflect.Int64, reflect.Uint64:
				v.Set(reflect.ValueOf(len(text) * len(f.Name)).Convert(f.Type))
			}
		}
		want, _ := json.Marshal(&c)
		if got := string(appendHead(nil, &c)) + "}"; got != string(want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
