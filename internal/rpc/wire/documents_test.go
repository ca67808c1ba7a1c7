package wire

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Documents arrive byte for byte, and encoding does not modify the sender's reply.
func TestDocumentsAreSentVerbatim(t *testing.T) {
	indented := json.RawMessage("{\n  \"kind\": \"client\"\n}\n")
	stamp := Stamp{Node: "n1", Index: 7}
	for _, c := range []struct {
		caseName  string
		sent, got any
		behind    int // number of documents after the JSON
	}{
		{"a document", &Reply[*cluster.GetAnswer]{Stamp: stamp, Value: &cluster.GetAnswer{Document: indented}}, new(Reply[*cluster.GetAnswer]), 1},
		{"no document", &Reply[*cluster.GetAnswer]{Stamp: stamp, Value: &cluster.GetAnswer{}}, new(Reply[*cluster.GetAnswer]), 0},
		{"a refusal", &Reply[*cluster.GetAnswer]{Err: store.Errorf(store.CodeNotFound, "no")}, new(Reply[*cluster.GetAnswer]), 0},
		{"a write", &Reply[*mutation.Answer]{Value: &mutation.Answer{Name: "client/acme/web", Document: indented, Secret: "s"}}, new(Reply[*mutation.Answer]), 1},
		{"a page", &Reply[*cluster.ListAnswer]{Value: &cluster.ListAnswer{Items: []json.RawMessage{indented, indented}, Continue: "x"}}, new(Reply[*cluster.ListAnswer]), 2},
		{"an empty page", &Reply[*cluster.ListAnswer]{Value: &cluster.ListAnswer{Items: []json.RawMessage{}}}, new(Reply[*cluster.ListAnswer]), 0},
		{"another answer", &Reply[*cluster.HealthAnswer]{Stamp: stamp, Value: &cluster.HealthAnswer{}}, new(Reply[*cluster.HealthAnswer]), 0},
	} {
		before, err := json.Marshal(c.sent)
		if err != nil {
			t.Fatal(err)
		}
		var frame bytes.Buffer
		err = encode(&frame, c.sent)
		b := frame.Bytes()
		if err != nil || bytes.Count(b, []byte{0}) != c.behind {
			t.Errorf("%s: %q, %v; want %d documents behind it", c.caseName, b, err, c.behind)
		}
		if after, _ := json.Marshal(c.sent); !bytes.Equal(before, after) {
			t.Errorf("%s: the answer was\n%s and is\n%s", c.caseName, before, after)
		}
		err = Decode(b, c.got)
		clear(b)
		if err != nil || !reflect.DeepEqual(c.got, c.sent) {
			t.Errorf("%s: came as %+v, %v; want %+v", c.caseName, c.got, err, c.sent)
		}
	}
}

func TestDecodeRejectsUnexpectedDocuments(t *testing.T) {
	for _, c := range []struct {
		body string
		into any
	}{
		{"{\"value\":{}}\x00{}", new(Reply[*cluster.HealthAnswer])},
		{"{\"value\":{}}\x00{}", new(struct{})},
		{"{\"value\":{}}\x00{}\x00{}", new(Reply[*cluster.GetAnswer])},
		{"{}\x00{}", new(Reply[*cluster.GetAnswer])},
		{"\x00{}", new(Reply[*cluster.GetAnswer])},
		{"{\"value\":{\"document\":\"\x00\"}}", new(Reply[*cluster.GetAnswer])},
	} {
		if err := Decode([]byte(c.body), c.into); err == nil {
			t.Errorf("%q into %T: %v", c.body, c.into, err)
		}
	}
}
