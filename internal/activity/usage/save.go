//go:build unix

package usage

import (
	"bytes"
	"encoding/json"

	"github.com/cpctl/cpctl/internal/base/disk"
)

// Save writes the table to a file if it has changed, and returns the number of entries written.
func (t *Table) Save(path string) (entries int, err error) {
	t.mu.Lock()
	if !t.unsaved {
		t.mu.Unlock()
		return 0, nil
	}
	uses := t.uses()
	t.unsaved = false
	t.mu.Unlock()

	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	for i := range uses {
		_ = encoder.Encode(&uses[i]) // it has only strings and times
	}
	if err = disk.Save(disk.Real{}, path, b.Bytes()); err != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.unsaved = true
	}
	return len(uses), err
}
