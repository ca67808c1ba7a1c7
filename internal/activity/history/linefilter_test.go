package history

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestLineFilterFindsAnyOfManyObjects(t *testing.T) {
	names := []string{"client/acme/web", `client/acme/a"b`, "client/acme/<é>", "tenant/acme"}
	mayMatch := (&Filter{Objects: names}).lineFilter()
	line := func(object string) []byte { return append(appendHead(nil, &Change{Object: object}), "}\n"...) }

	others := append(line("client/acme/web2"), line("")...)
	assert.False(t, mayMatch(others), "lines of other objects")
	for _, name := range names {
		assert.True(t, mayMatch(line(name)), name)
		assert.True(t, mayMatch(append(others, line(name)...)), "%s after other lines", name)
	}
}
