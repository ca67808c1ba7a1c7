package manifest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestLocatedErrorKeepsTheLeadersHint(t *testing.T) {
	refusal := store.Errorf(store.CodeRefused, "the change has 2 errors").WithHint("detach the scopes")
	refusal.Fields = []store.Field{{Object: "scope/acme/a", Message: "is used"}, {Object: "scope/acme/b", Message: "is used"}}

	text := new(cli.Env).Explain(LocateObjects(refusal, nil))
	assert.Equal(t, 1, strings.Count(text, "detach the scopes"), text)
}
