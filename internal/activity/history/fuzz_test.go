package history

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/store"
)

// FuzzLine checks that readPoint and readHead, which parse only part of a line, agree
// with a full decode.
func FuzzLine(f *testing.F) {
	c := Change{Point: Point{7, "9f86d081884c7d65"}, Actor: `operator/a","before":{`, Operation: "apply", Object: "scope/acme/a&b"}
	for _, more := range []bool{false, true} {
		c.More = more
		line, err := appendLine(nil, &c, client(f, "web", 6), client(f, "web", 7))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		at, more, ok := readPoint(line)
		var whole Change
		if err := json.Unmarshal(line, &whole); err != nil || !ok {
			return
		}
		again, err := json.Marshal(&whole)
		if err != nil || string(again)+"\n" != string(line) {
			return // not a line that the history would write
		}
		if at != whole.Point || more != whole.More {
			t.Errorf("%s is at %s, %v", line, at, more)
		}
		head, err := readHead(line)
		require.NoError(t, err, "the head of %s", line)
		assert.Equal(t, whole.Object, head.Object, "the object of %s", line)
		assert.Equal(t, whole.Actor, head.Actor, "the actor of %s", line)
		assert.Equal(t, whole.RequestID, head.RequestID, "the request ID of %s", line)
	})
}

// FuzzShown checks that a document becomes one line of JSON with all its settings and without the
// hashes of its secrets, for any setting names and values.
func FuzzShown(f *testing.F) {
	for _, text := range []string{"hash", "mark", "sealed", "private_key", `a": b`, `a\`, `\"`, "secrets", "<é>\n", ""} {
		f.Add(text, text)
	}
	f.Fuzz(func(t *testing.T, name, value string) {
		settings, err := json.Marshal(map[string]any{"name": value, "settings": map[string]any{name: map[string]any{name: []any{value, map[string]any{name: value}}}}})
		if err != nil {
			t.Fatal(err)
		}
		settings = bytes.Replace(settings, []byte(`"name"`), []byte(`"client_name"`), 1)
		c, err := store.CompleteClient(nil, "acme", "web", settings)
		if err != nil {
			return // invalid settings
		}
		c.Secrets = []store.Secret{{ID: "s2", State: "active", Hash: hash}, {ID: "s1", State: "retiring", Hash: hash, Mark: "AAAAAAAAAAA", ExpiresAt: 1}}
		line, err := appendShown(nil, store.Encode(c))
		if err != nil || bytes.Contains(line, []byte("\n")) {
			t.Fatalf("appendShown = %s, %v, want one line", line, err)
		}

		var shown store.Client
		if err := json.Unmarshal(line, &shown); err != nil {
			t.Fatal(err)
		}
		for i := range c.Secrets {
			c.Secrets[i].Hash, c.Secrets[i].Mark = "", ""
		}
		if got, want := store.Encode(&shown), store.Encode(c); !bytes.Equal(got, want) {
			t.Errorf("the line has\n%s\nwant\n%s", got, want)
		}
	})
}

// FuzzFile checks that reading succeeds for any file name and content.
func FuzzFile(f *testing.F) {
	f.Add("1-9f86d081884c7d65.new", []byte(`{"revision":2,"digest":"9f86d081884c7d65","index":1}`+"\n"), false)
	f.Add("1-9f86d081884c7d65_9-9f86d081884c7d66_1766482211.jsonl.s2", []byte(`{"revision":2,"digest":"9f86d081884c7d65","more":true,"index":1}`+"\n"), false)
	f.Add("x", []byte("\xff\x06\x00\x00S2sTwO"), true)
	f.Fuzz(func(t *testing.T, name string, content []byte, packed bool) {
		if _, ok := parseName(name); !ok || filepath.Base(name) != name {
			return
		}
		if !packed {
			var b bytes.Buffer
			w := s2.NewWriter(&b)
			if _, err := w.Write(content); err != nil {
				t.Fatal(err)
			}
			if err := w.Close(); err != nil {
				t.Fatal(err)
			}
			content = b.Bytes()
		}
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return // the name is too long for the file system
		}
		fetch, err := PagesIn(dir)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := fetch(context.Background(), Query{}); err != nil {
			t.Error(err)
		}
	})
}
