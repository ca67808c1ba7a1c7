package store

// charset is a set of ASCII characters. It is used instead of regular expressions, which are ten
// times slower, because each write validates names many times.
type charset [256]bool

// newCharset returns the set of the given characters.
func newCharset(members string) *charset {
	var c charset
	for i := range len(members) {
		c[members[i]] = true
	}
	return &c
}

// matches reports whether a string has 1 to maxLen characters, all of them in the set.
func (c *charset) matches(s string, maxLen int) bool {
	if s == "" || len(s) > maxLen {
		return false
	}

	for i := range len(s) {
		if !c[s[i]] {
			return false
		}
	}

	return true
}

const (
	digits = "0123456789"
	lower  = "abcdefghijklmnopqrstuvwxyz"
	upper  = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
)

// hasOuterDash reports whether a string begins or ends with a dash.
func hasOuterDash(s string) bool { return s[0] == '-' || s[len(s)-1] == '-' }
