package reader_test

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/reader"
)

func TestAllowsRedirectVariesOnlyTheLoopbackPort(t *testing.T) {
	for _, tt := range []struct {
		name, registered, uri string
		want                  bool
	}{
		{"highest port", "http://localhost/cb", "http://localhost:65535/cb", true},
		{"query without a path", "http://localhost?a=b", "http://localhost:1?a=b", true},
		{"six digits", "http://localhost/cb", "http://localhost:100000/cb", false},
		{"empty port", "http://localhost/cb", "http://localhost:/cb", false},
		{"no host", "http://localhost/cb", "/cb", false},
		{"other host", "http://localhost//a.example", "//a.example", false},
		{"host that only starts alike", "http://localhost.localhost/cb", "http://localhost:1.localhost/cb", false},
	} {
		c := reader.Client{ApplicationType: "native", RedirectURIs: []string{tt.registered}}
		if got := c.AllowsRedirect(tt.uri); got != tt.want {
			t.Errorf("%s: AllowsRedirect(%s) = %t, want %t", tt.name, tt.uri, got, tt.want)
		}
	}
}
