package phrase

import "strings"

// Path returns a request's path for a log. A caller with a malformed URL may have put parameters in the path, and
// with them a secret, so everything after the first character that can start a parameter or its value is omitted.
func Path(path string) string {
	if i := strings.IndexAny(path, "&;=?"); i >= 0 {
		return path[:i+1] + "..."
	}
	return path
}
