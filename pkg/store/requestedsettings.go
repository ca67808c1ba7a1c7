package store

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/cpctl/cpctl/internal/jsontree"
)

// secretNames are the ends of names that secrets have, as words with "_" between.
var secretNames = []string{"password", "passwd", "passphrase", "secret", "secret_key", "secret_access_key", "dsn", "private_key", "api_key", "token", "credential", "credentials"}

// SecretKey reports whether a name is that of a secret, in any spelling: smtp_password,
// clientSecret, bind-credential. Stored settings follow secretWord, which knows fewer names.
func SecretKey(name string) bool {
	words := "_" + joinWords(name)
	return slices.ContainsFunc(secretNames, func(end string) bool { return strings.HasSuffix(words, "_"+end) })
}

// joinWords returns the words of a name in lower case with "_" between: smtp_password of
// smtpPassword, smtp-password and SMTPPassword2.
func joinWords(name string) string {
	var b strings.Builder
	letters := []rune(name)
	for i, r := range letters {
		if !unicode.IsLetter(r) {
			continue
		}
		isNew := i > 0 && !unicode.IsLetter(letters[i-1])
		if i > 0 && unicode.IsUpper(r) {
			endsCapitals := i+1 < len(letters) && unicode.IsLower(letters[i+1])
			isNew = isNew || unicode.IsLower(letters[i-1]) || endsCapitals
		}
		if isNew {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}

// checkRequestedSettings refuses secrets in clear that a request adds or changes. Those in
// before stay as they are, so that a manifest that was applied can be applied again.
func checkRequestedSettings(settings, before map[string]json.RawMessage, fs *faults) {
	path := jsontree.PathTo("settings")
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		now, old := settings[name], before[name]
		if bytes.Equal(now, old) {
			continue
		}
		nowNode, _ := jsontree.Parse(now) // both were checked
		oldNode, _ := jsontree.Parse(old)
		path.PushMember(name)
		checkRequestedSetting(path, name, nowNode, oldNode, fs)
		path.Pop()
	}
}

// checkRequestedSetting checks a value below a name. It passes over lists: nothing can be sealed in
// them, so only the rule for stored settings holds there (checkListSetting).
func checkRequestedSetting(path jsontree.Path, name string, n, old *jsontree.Node, fs *faults) {
	if n == nil || n.Get(sealedMember) != nil || old != nil && bytes.Equal(canonicalJSON(n), canonicalJSON(old)) {
		return
	}

	const remedy = "must not be in clear; to have it sealed, write {secret_file: PATH}"
	switch {
	case n.Kind == jsontree.String && n.Text != "" && SecretKey(name):
		fs.add(path.String(), "looks like a secret and "+remedy+" (if it is none, rename it)")
	case n.Kind == jsontree.String && hasPassword(n.Text):
		fs.add(path.String(), "has a password or a private key in it and "+remedy)
	}

	for _, m := range n.Members {
		path.PushMember(m.Name)
		checkRequestedSetting(path, m.Name, m.Value, old.Get(m.Name), fs)
		path.Pop()
	}
}

// hasPassword reports whether a text has an address with a password, such as
// postgres://app:PASSWORD@db/app or https://api.example/?token=TOKEN, or a private key in PEM.
func hasPassword(text string) bool {
	if strings.Contains(text, "PRIVATE KEY-----") {
		return true
	}

	// Not url.Parse: database URLs may have several hosts.
	endsURL := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("\"'<>", r) }
	afterScheme := false
	for word := range strings.FieldsFuncSeq(text, endsURL) {
		if afterScheme { // a quote or space separates the scheme from the rest
			word = "://" + word
		}
		if hasUserPassword(word) || hasSecretParameter(word) {
			return true
		}
		afterScheme = strings.HasSuffix(word, "://")
	}
	return false
}

// hasUserPassword reports whether a URL in word has the form scheme://user:password@host.
func hasUserPassword(word string) bool {
	for {
		_, rest, found := strings.Cut(word, "://")
		if !found {
			return false
		}
		word = rest

		host := rest
		if end := strings.IndexAny(host, "/?"); end >= 0 {
			host = host[:end]
		}
		if at := strings.LastIndexByte(host, '@'); at >= 0 {
			if _, password, _ := strings.Cut(host[:at], ":"); password != "" {
				return true
			}
		}
	}
}

// hasSecretParameter reports whether a URL in word has a non-empty query parameter whose
// name looks like a secret. The value of a parameter may be another URL. It makes a single
// pass, because a word may contain thousands of nested URLs.
func hasSecretParameter(word string) bool {
	inURL, inQuery := false, false
	name := -1 // offset of the parameter name being read, or -1
	for i := range len(word) {
		switch c := word[i]; {
		case strings.HasPrefix(word[i:], "://"):
			inURL = true
		case c == '?' && inURL:
			inURL, inQuery = false, true
			if name < 0 {
				name = i + 1
			}
		case c == '&' && inQuery:
			name = i + 1
		case c == '=' && name >= 0:
			hasValue := i+1 < len(word) && word[i+1] != '&'
			if hasValue && SecretKey(word[name:i]) {
				return true
			}
			name = -1
		}
	}
	return false
}
