package store

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzURIs compares URI validation with a second parser that splits the text as a
// browser might. An accepted URI must have an unambiguous host, and plain http is
// allowed only for loopback.
func FuzzURIs(f *testing.F) {
	for _, s := range []string{"https://app.acme.example/cb", "http://127.0.0.1:8080/cb", "http://[::1]/", "http://localhost", "com.example.app:/cb", "com.example.app://x/cb",
		"http://localhost.attacker.example/", "http://localhost@evil.example/", "http://127.1/", "http://127.0.0.1.evil.example:80", "http://[::1]evil/", "http://LOCALHOST/",
		"https://a%2eb/", "https://a/%zz", "http:localhost", "http:///localhost", "http://localhost:/", "https://x:65536", `https://a\@b`, "https://[fe80::1%25eth0]/", "javascript:alert(1)", "https://a?b#", "//a/b", "https://app.example@evil.example/cb", "https://app.example:443@evil.example/", `https://evil.example\.app.example/`, "https://[::1", "com.example.app:opaque", "HTTP://localhost/", "A:/0", "Com.Example:/cb", "JavaScript:/x", "httpx:/cb", "https://a.b-c.example/x/y.z~", "https://1.2", "https://a.1", "https://a.0x1/", "https://-a", "https://a..b", "https://a.b.", "https://3com.example/"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		for _, c := range []struct {
			rule string
			err  error
		}{
			{"redirect URI of a web client", CheckRedirectURI("web", s)}, {"redirect URI of a native client", CheckRedirectURI("native", s)},
			{"page", checkPageURI(s)}, {"issuer", checkIssuer(s)}, {"origin", checkOrigin(s)},
		} {
			if c.err == nil && s != "" {
				plain(t, c.rule, s)
			}
		}
	})
}

// plain fails if an accepted URI is ambiguous, or uses plain http to a remote host.
func plain(t *testing.T, rule, s string) {
	t.Helper()
	scheme, rest, _ := strings.Cut(s, ":")
	authority := ""
	if after, ok := strings.CutPrefix(rest, "//"); ok {
		authority = after
		if i := strings.IndexAny(after, `/?#\`); i >= 0 {
			authority = after[:i]
		}
	}
	application := rule == "redirect URI of a native client" && !slices.Contains([]string{"http", "https"}, strings.ToLower(scheme))
	if application { // browsers and operating systems treat schemes as case-insensitive
		scheme = strings.ToLower(scheme)
	}
	u, err := url.Parse(s)
	accepted := fmt.Sprintf("%q was accepted as a %s", s, rule)
	require.NoError(t, err, accepted)
	require.Equal(t, scheme, u.Scheme, accepted)
	require.Equal(t, authority, u.Host, accepted)
	require.Nil(t, u.User, accepted)
	again, err := url.Parse(u.String())
	require.NoError(t, err, "%s, and net/url writes it as %q", accepted, u)
	require.Equal(t, u.Host, again.Host, "%s, and net/url writes it as %q", accepted, u)
	require.Equal(t, u.Scheme, again.Scheme, "%s, and net/url writes it as %q", accepted, u)
	unsafe := func(r rune) bool { return r <= ' ' || r > '~' || r == '\\' }
	require.False(t, strings.ContainsFunc(s, unsafe), "%s, but has an unsafe character", accepted)
	require.NotContains(t, authority, "@", accepted)
	require.NotContains(t, authority, "%", accepted)
	host := authority
	if i := strings.LastIndexByte(authority, ':'); i > strings.LastIndexByte(authority, ']') {
		host = authority[:i]
		port, err := strconv.Atoi(authority[i+1:])
		require.NoError(t, err, accepted)
		require.GreaterOrEqual(t, port, 1, accepted)
		require.LessOrEqual(t, port, 65535, accepted)
	}
	switch loopback := slices.Contains([]string{"127.0.0.1", "localhost", "[::1]"}, host); {
	case scheme == "https" && host != "":
	case scheme == "http" && (loopback || rule == "origin" && host != ""): // an origin is only compared, never contacted
	case application && !slices.Contains([]string{"javascript", "vbscript", "data", "blob", "file", "about", "mailto"}, scheme):
	default:
		t.Fatalf("accepted as a %s: %q with the host %q", rule, s, host)
	}
}
