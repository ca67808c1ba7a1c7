package revocation

import (
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
)

// A client's own file name can have the most bytes that tar can unpack.
func TestDeletedSecretsHaveNoLongerFileNameThanTheirClient(t *testing.T) {
	id := strings.Repeat("a", 240)
	assert.LessOrEqual(t, len(path.Base(deletedPath("acme", id, 7))), len(path.Base(store.ClientPath("acme", id))))
}
