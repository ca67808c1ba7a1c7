package gateserver

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/cpctl/cpctl/pkg/gate"
)

var identityHeaders = [...]string{"X-Auth-Subject", "X-Auth-Type", "X-Auth-Client", "X-Auth-Scope", "X-Auth-Email"}

// setIdentity also sets the headers that are empty, because some proxies would otherwise keep the caller's.
func setIdentity(h http.Header, t *gate.Token) {
	kind := "person"
	if t.IsService {
		kind = "service"
	}
	values := []string{escape(t.Subject), kind, escape(t.ClientID), escape(t.Scope), escape(t.Email)}
	for i, name := range identityHeaders {
		h[name] = values[i : i+1 : i+1]
	}
}

// isIdentity reports whether an API could take a header for one that starts with X-Auth-. CGI and its
// descendants turn punctuation into underscores.
func isIdentity(name string) bool {
	isSeparator := func(c byte) bool { return (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z') }
	return len(name) >= len("X-Auth-") && name[0]|0x20 == 'x' && isSeparator(name[1]) && strings.EqualFold(name[2:6], "auth") && isSeparator(name[6])
}

// escape percent-encodes what a header cannot carry unchanged, so that different values stay different.
func escape(value string) string {
	var escaped []byte
	copied := 0
	for i := range len(value) {
		c := value[i]
		trimmed := c == ' ' && (i == 0 || i == len(value)-1)
		if c < ' ' || c > '~' || c == '%' || trimmed {
			escaped = fmt.Appendf(append(escaped, value[copied:i]...), "%%%02X", c)
			copied = i + 1
		}
	}
	if escaped == nil {
		return value
	}
	return string(escaped) + value[copied:]
}
