package history

import (
	"bytes"

	"github.com/cpctl/cpctl/pkg/store"
)

// appendShown appends a stored document as one line, with secrets removed. It produces the same
// result as store.View followed by store.AppendCompact, but four times as fast, which matters because
// every node does this for every change. The speedup comes from making a single pass over the lines:
// canonical JSON has one field per line.
func appendShown(b, doc []byte) ([]byte, error) {
	begin := len(b)
	inSecrets := false
	for line := range bytes.Lines(doc) {
		text := bytes.TrimLeft(line, " ")
		depth := len(line) - len(text)
		text = bytes.TrimSuffix(text, []byte("\n"))
		end := 0
		if bytes.HasPrefix(text, []byte(`"`)) {
			end = bytes.IndexByte(text[1:], '"') + 2
		}
		if depth == 2 {
			inSecrets = string(text) == `"secrets": [`
		}

		switch string(text[:end]) {
		case `"private_key"`, `"sealed"`, `"ended_secrets"`, `"registration_token_hash"`, `"guarded_upstream"`:
			shown, err := store.View(doc)
			return store.AppendCompact(b[:begin], shown), err
		case `"hash"`, `"mark"`:
			if inSecrets && depth == 6 {
				continue
			}
		}
		if end > 0 && text[end-2] == '\\' { // the field name contains an escaped quote
			b = store.AppendCompact(b, text)
			continue
		}
		b = append(b, text[:end]...)
		if bytes.HasPrefix(text[end:], []byte(": ")) {
			b = append(b, ':')
			end += 2
		}
		b = append(b, text[end:]...)
	}
	return b, nil
}
