package prepare

import (
	"encoding/hex"
	"encoding/json"
	"flag"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/compat/earlier"
)

var update = flag.Bool("update", false, "add the digests of this version to testdata/digests.txt; those that are there stay")

// knownDigests has one line per request: the digest that an earlier version computed,
// followed by the request's JSON.
const knownDigests = "testdata/digests.txt"

// Retries are matched by digest, even if the leader runs another version by then. If
// the digest changed, the retry would be rejected.
func TestRequestDigestIsStableAcrossVersions(t *testing.T) {
	var key pki.RequestKey
	for i := range key {
		key[i] = byte(i)
	}
	digest := func(request string) string {
		req := new(mutation.Request)
		if err := json.Unmarshal([]byte(request), req); err != nil {
			t.Fatal(err)
		}
		sum := digestOf(req, key)
		return hex.EncodeToString(sum[:])
	}
	if *update {
		addDigests(t, digest)
	}

	known, err := os.ReadFile(knownDigests)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(known)), "\n")
	if len(lines) < 26 {
		t.Fatalf("only %d requests in %s", len(lines), knownDigests)
	}
	for _, line := range lines {
		want, request, _ := strings.Cut(line, " ")
		if got := digest(request); got != want {
			t.Errorf("the digest is %s, it was %s: %s", got, want, request)
		}
	}
}

// addDigests adds two requests per operation: a minimal one, and one with every field
// set.
func addDigests(t *testing.T, digest func(string) string) {
	t.Helper()
	text, err := os.ReadFile(knownDigests)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	for _, op := range []mutation.Op{
		mutation.OpTenantCreate, mutation.OpTenantUpdate, mutation.OpTenantDelete,
		mutation.OpClientCreate, mutation.OpClientUpdate, mutation.OpClientDelete, mutation.OpClientSecretRotate, mutation.OpClientSecretRevoke,
		mutation.OpScopeCreate, mutation.OpScopeUpdate, mutation.OpScopeDelete,
		mutation.OpKeyRotate, mutation.OpKeyRevoke,
	} {
		whole := earlier.Sample(reflect.TypeFor[mutation.Request]()).(*mutation.Request)
		whole.Op = op
		for _, req := range []*mutation.Request{whole, {ID: "a", Op: op, Tenant: "acme", Name: "web"}} {
			b, err := json.Marshal(req)
			if err != nil {
				t.Fatal(err)
			}
			lines = append(lines, digest(string(b))+" "+string(b))
		}
	}
	slices.Sort(lines)
	text = []byte(strings.TrimSpace(strings.Join(slices.Compact(lines), "\n")) + "\n")
	if err := os.WriteFile(knownDigests, text, 0o644); err != nil {
		t.Fatal(err)
	}
}
