package redisstore

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/support/redistest"
)

func TestErrorOmitsThePasswordThatRedisEchoes(t *testing.T) {
	t.Parallel()
	const password = "only-for-tests-0123"
	check := func(disabled ...string) error {
		settings := []string{"user app on >" + password + " ~* +@all"}
		for _, command := range disabled {
			settings = append(settings, "rename-command "+command+` ""`)
		}
		server := redistest.Start(t, settings...)
		s, err := Open(strings.Replace(server.URL, "://", "://app@", 1), password)
		require.NoError(t, err)
		defer s.Close()
		return s.Check(t.Context())
	}

	err := check("HELLO", "AUTH")
	require.ErrorContains(t, err, "unknown command")
	assert.NotContains(t, err.Error(), password)
	assert.NoError(t, check("HELLO", "INFO"), "a server that only lacks HELLO and INFO")
}
