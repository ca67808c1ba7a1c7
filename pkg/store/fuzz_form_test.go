package store

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/jsontree"
)

// FuzzPatch does for tenants and scopes what FuzzForm does for clients. A patch is
// either rejected with field errors, or yields a document that decodes and that is
// unchanged by applying its own view as a patch.
func FuzzPatch(f *testing.F) {
	for _, s := range []string{`{}`, `{"slug": "acme"}`, `{"slug": "acme", "token_policy": {"access_token_ttl": "1w", "id_token_ttl": 60}}`, `{"settings": {"a": {"b": null}, "a_token": "x"}}`,
		`{"depends_on": ["openid", "openid"], "claims": null}`, `{"quotas": {"max_clients": -1}}`, `{"labels": {"a": "b", "c": null}, "system": true}`, `{"issuer": "https://A.example"}`, `null`, `[]`, `{"a":1,"a":2}`} {
		f.Add([]byte(s))
	}
	f.Add(mustView(f, Encode(sampleTenant())))
	f.Add(mustView(f, Encode(sampleScope())))
	f.Fuzz(func(t *testing.T, patch []byte) {
		tenant, scope := sampleTenant(), sampleScope()
		for _, current := range []*Tenant{nil, tenant} {
			v, err := CompleteTenant(current, patch)
			if completed(t, patch, err) && CheckSlug(v.Slug) == nil {
				v.UID, v.Meta = sampleUID, sampleMeta()
				again, err := CompleteTenant(v, mustView(t, Encode(v)))
				settles(t, patch, TenantPath(v.Slug), v, again, err)
			}
		}
		for _, current := range []*Scope{nil, scope} {
			v, err := CompleteScope(current, "acme", "orders:read", patch)
			if completed(t, patch, err) {
				v.UID, v.Meta = sampleUID, sampleMeta()
				again, err := CompleteScope(v, "acme", "orders:read", mustView(t, Encode(v)))
				settles(t, patch, ScopePath("acme", "orders:read"), v, again, err)
			}
		}
		if !bytes.Equal(Encode(tenant), Encode(sampleTenant())) || !bytes.Equal(Encode(scope), Encode(sampleScope())) {
			t.Fatalf("%q changed the document it was applied to", patch)
		}
	})
}

// completed reports whether err is nil, and checks that any error lists field errors.
func completed(t *testing.T, patch []byte, err error) bool {
	t.Helper()
	var e *Error
	if err != nil {
		require.ErrorAs(t, err, &e, "patch %q", patch)
		require.NotNil(t, e, "patch %q", patch)
		require.NotEmpty(t, e.Fields, "field errors of %v for the patch %q", err, patch)
	}
	return err == nil
}

func settles(t *testing.T, patch []byte, path string, v, again any, err error) {
	t.Helper()
	if err != nil || !bytes.Equal(Encode(again), Encode(v)) {
		t.Fatalf("%q completes to what changes when it is given back as shown: %v", patch, err)
	}
	if _, err := DecodeDoc(path, Encode(v)); err != nil {
		t.Fatalf("%q completes to what the decoder refuses: %v", patch, err)
	}
}

// FuzzAmend checks that Amend either fails or returns a patch that contains the value
// that was set.
func FuzzAmend(f *testing.F) {
	f.Add([]byte(`{}`), "token_policy.access_token_ttl", []byte(`"10m"`), byte(0))
	f.Add([]byte(`{"labels": {"a.b": "c"}}`), "labels.a.b", []byte(`"d"`), byte(0))
	f.Add([]byte(`{"redirect_uris": null}`), "redirect_uris", []byte(`"https://x.example"`), byte(1))
	f.Add([]byte(`{}`), "redirect_uris", []byte(`"https://app.acme.example/cb"`), byte(2))
	f.Add([]byte(`{"a": 1}`), "a.b..c", []byte(`{"x":[1,{}]}`), byte(1))
	f.Fuzz(func(t *testing.T, patch []byte, path string, value []byte, how byte) {
		current := Encode(sampleClient())
		e := []Element{{path, value}}
		var out []byte
		var err error
		switch how % 3 {
		case 0:
			out, err = Amend(current, patch, e, nil, nil)
		case 1:
			out, err = Amend(current, patch, nil, e, nil)
		default:
			out, err = Amend(current, patch, nil, nil, e)
		}
		if !completed(t, patch, err) {
			return
		}
		var fs fieldErrors
		n := parse(out, len(out), &fs)
		if len(fs) > 0 {
			t.Fatalf("%q amended by %q=%q is %q, which is no document: %v", patch, path, value, out, fs)
		}
		p := parsePatch(nil)
		want, steps := p.parseElement(e[0])
		got := n
		for _, name := range steps {
			got = got.Get(name)
		}
		if got == nil || want == nil {
			t.Fatalf("%q amended by %q=%q is %q", patch, path, value, out)
		}
		in := slices.ContainsFunc(got.Items, func(x *jsontree.Node) bool { return bytes.Equal(canonicalJSON(x), canonicalJSON(want)) })
		amended := fmt.Sprintf("%q amended by %q=%q is %q", patch, path, value, out)
		switch how % 3 {
		case 0:
			require.Equal(t, string(canonicalJSON(want)), string(canonicalJSON(got)), amended)
		case 1:
			require.True(t, in, "%s, want the element added", amended)
		case 2:
			require.False(t, in, "%s, want the element removed", amended)
		}
	})
}

// FuzzTimes checks that parsed times and durations round-trip.
func FuzzTimes(f *testing.F) {
	for _, s := range []string{"2026-01-05T10:00:00Z", "2026-01-05T10:00:00.123456789+02:00", "15m", "1w2d3h", "90", "1.5h", "", "-1s", "9999999999999999999h", "0001-01-01T00:00:00Z", "1970-01-01T00:00:00Z", "9999-12-31T23:59:59.9999999Z", "1ns"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if d, err := ParseDuration(s); err == nil {
			again, err := ParseDuration(d.String())
			assert.NoError(t, err, "%q is written as %q", s, d)
			assert.Equal(t, d, again, "%q is written as %q, and read again", s, d)
			assert.GreaterOrEqual(t, d, Duration(0), "ParseDuration(%q)", s)
			assert.LessOrEqual(t, d, Duration(maxDuration), "ParseDuration(%q)", s)
		}
		quoted, _ := json.Marshal(s)
		var at, again Time
		if at.UnmarshalJSON(quoted) != nil {
			return
		}
		b, err := at.MarshalJSON()
		require.NoError(t, err, "%q is read as %d (%s)", s, at, time.UnixMicro(int64(at)))
		require.NoError(t, again.UnmarshalJSON(b), "%q is written as %s", s, b)
		assert.Equal(t, at, again, "%q is written as %s, and read again", s, b)
	})
}

// FuzzRecord checks that a line of an archive's request table is either rejected, or
// round-trips and decodes the same as with encoding/json.
func FuzzRecord(f *testing.F) {
	r := Record{Sequence: 3, ID: "r1", Time: 5, Op: "client.create", Index: 9, Revision: 4, Names: []string{"client/acme/web"}, Total: 20}
	f.Add(r.Line())
	r.Refusal = Errorf(CodeExists, "tenant %q already exists", "acme").WithHint("see")
	f.Add(r.Line())
	f.Add([]byte(`{"sequence":1,"id":"a","digest":"00"}`))
	f.Add(bytes.Replace(r.Line(), []byte(`"op":`), []byte(`"op": `), 1))
	f.Add(bytes.Replace(r.Line(), []byte(`{"sequence":3,`), []byte(`{"unknown":0,"sequence":3,`), 1))
	f.Fuzz(func(t *testing.T, line []byte) {
		r, err := ReadRecord(line)
		if err != nil {
			return
		}
		if got := r.Line(); !bytes.Equal(got, append(bytes.TrimSuffix(line, []byte("\n")), '\n')) {
			t.Fatalf("%q was accepted and is written as %q", line, got)
		}
		var library Record
		if err := json.Unmarshal(line, &library); err != nil {
			t.Fatalf("%q was accepted, and encoding/json says: %v", line, err)
		}
		library.sum = library.documentDigest(library.withoutMessage().Line())
		if !reflect.DeepEqual(r, &library) {
			t.Fatalf("%q was read as %+v, by encoding/json as %+v", line, *r, library)
		}
	})
}
