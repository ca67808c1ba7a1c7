package reader

import "strings"

// Length limits for names, in bytes. These limits and the functions below duplicate the node's
// rules; a test checks that they agree.
const (
	maxSlug = 63
	maxName = 80 // client IDs and scope names
)

// isSlug reports whether s is a valid tenant slug or "global". Names may come from URLs, so they
// must pass this check before being used in a file path.
func isSlug(s string) bool {
	if s == "" || len(s) > maxSlug {
		return false
	}
	if s[0] == '-' || s[len(s)-1] == '-' {
		return false
	}

	for i := range len(s) {
		if c := s[i]; !isLowerOrDigit(c) && c != '-' {
			return false
		}
	}

	return true
}

func isLowerOrDigit(c byte) bool { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') }

const upperHex = "0123456789ABCDEF"

// escape returns the file name for a document's name: every byte outside [a-z0-9._-]
// and a leading dot become %XX.
func escape(name string) string {
	var b strings.Builder
	for i := range len(name) {
		c := name[i]
		safePunctuation := c == '_' || c == '-' || (c == '.' && i > 0)
		if isLowerOrDigit(c) || safePunctuation {
			b.WriteByte(c)
		} else {
			b.Write([]byte{'%', upperHex[c>>4], upperHex[c&15]})
		}
	}

	return b.String()
}

// unescape is the inverse of escape. It rejects file names that escape would not produce.
func unescape(file string) (string, bool) {
	var name []byte
	for i := 0; i < len(file); i++ {
		c := file[i]
		if c == '%' {
			if i+2 >= len(file) {
				return "", false
			}
			hi := strings.IndexByte(upperHex, file[i+1])
			lo := strings.IndexByte(upperHex, file[i+2])
			if hi < 0 || lo < 0 {
				return "", false
			}
			c = byte(hi<<4 | lo)
			i += 2
		}
		name = append(name, c)
	}

	s := string(name)
	return s, isName(s) && escape(s) == file
}

// isName reports whether the length of a name is valid.
func isName(s string) bool { return s != "" && len(s) <= maxName }
