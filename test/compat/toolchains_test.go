//go:build integration

package compat

import (
	"bytes"
	"debug/buildinfo"
	"fmt"
	goversion "go/version"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// unusualManifests has values that JSON libraries are free to write in different ways.
const unusualManifests = `{"kind": "tenant", "slug": "SLUG", "display_name": "<Müller & Söhne> 日本 😀"}
{"kind": "scope", "tenant": "SLUG", "name": "orders:read", "description": "a \"quote\", a \\ and a \/"}
{"kind": "client", "tenant": "SLUG", "client_id": "web", "token_endpoint_auth_method": "none",
 "redirect_uris": ["https://app.example/cb?a=1&b=2"], "annotations": {"note": "one\ntwo\t\u00e9 \ud83d\ude00"},
 "settings": {"z": [1.0, 1e3, -0, 12345678901234567890, null], "a": {"<": "\u2028\u2029", "e": {}}}}
`

// Go releases differ in details of encoding/json. Members that were built by two of them must agree on
// every byte.
func TestToolchainsProduceTheSameDigestsAndFiles(t *testing.T) {
	path := os.Getenv("CPCTL_TEST_OTHER_BUILD")
	if path == "" {
		t.Skip("it needs a build by another Go version in CPCTL_TEST_OTHER_BUILD; see docs/releasing.md")
	}
	info, err := buildinfo.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if goversion.Lang(info.GoVersion) == goversion.Lang(runtime.Version()) {
		t.Fatalf("%s was built by %s, and this test by %s; want different versions", path, info.GoVersion, runtime.Version())
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		t.Fatal(err)
	}

	p := foundPair(t, []version{{info.GoVersion, path}, today, today})
	for i := range 2 { // one node of each build
		other := 1 - i
		slug := fmt.Sprintf("unusual-%d", i)
		manifests := filepath.Join(p.Dir, slug+".json")
		if err := os.WriteFile(manifests, []byte(strings.ReplaceAll(unusualManifests, "SLUG", slug)), 0o600); err != nil {
			t.Fatal(err)
		}

		p.lead(i)
		p.must(i, "apply", "-f", manifests, "--owner", slug)
		p.work(fmt.Sprintf("led-%d", i))

		// The other build would have stored the same documents.
		p.lead(other)
		p.must(other, "diff", "-f", manifests, "--owner", slug, "--exit-code")
		if got, want := p.must(other, "export").Stdout, p.must(i, "export").Stdout; !bytes.Equal(got, want) {
			t.Errorf("%s exports:\n%s\n%s exports:\n%s", p.versions[other].name, got, p.versions[i].name, want)
		}
	}
	p.catchUpFromSnapshot(1)
	p.Identical()
}
