package redisstore

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/redistest"
)

func TestStoreRefusesAServerThatCanLoseRevocations(t *testing.T) {
	for name, c := range map[string]struct {
		settings   []string
		allowNoAOF bool
		want       error
	}{
		"durable":                    {},
		"no append-only file":        {[]string{"appendonly no"}, false, errUnsafe},
		"no such file, and accepted": {[]string{"appendonly no"}, true, nil},
		"evicting":                   {[]string{"maxmemory-policy volatile-lru"}, true, errUnsafe},
		"INFO is renamed":            {[]string{"appendonly no", `rename-command INFO ""`}, false, nil},
		"INFO is forbidden":          {[]string{"appendonly no", "user default on nopass ~* +@all -info"}, false, nil},
	} {
		t.Run(name, func(t *testing.T) {
			s, ctx := open(t, redistest.Start(t, c.settings...).URL, ""), t.Context()
			s.AllowNoAOF = c.allowNoAOF
			assert.ErrorIs(t, s.Put(ctx, "key", []byte("value"), inAnHour()), c.want, "Put")
			_, err := s.Get(ctx, "key")
			assert.ErrorIs(t, err, c.want, "Get")
			_, err = s.Take(ctx, "key")
			assert.ErrorIs(t, err, c.want, "Take")
			_, err = s.CompareAndSwap(ctx, "key", nil, []byte("value"), inAnHour())
			assert.ErrorIs(t, err, c.want, "CompareAndSwap")
			assert.ErrorIs(t, s.CheckSettings(ctx), c.want, "CheckSettings")
		})
	}
}

func TestStepsInTheErrorKeepTheData(t *testing.T) {
	server, ctx := redistest.Start(t, "appendonly no", "maxmemory-policy volatile-lru"), t.Context()
	admin, s := server.Client(t), open(t, server.URL, "")
	require.NoError(t, admin.Set(ctx, "revocation", "1", 0).Err())
	require.NoError(t, admin.Save(ctx).Err())
	err := s.CheckSettings(ctx)
	require.ErrorIs(t, err, errUnsafe)

	commands := regexp.MustCompile(`CONFIG SET ([\w-]+) (\w+)`).FindAllStringSubmatch(err.Error(), -1)
	require.Len(t, commands, 2, "commands in: %v", err)
	for _, command := range commands {
		require.NoError(t, admin.ConfigSet(ctx, command[1], command[2]).Err())
	}
	fields := regexp.MustCompile(`aof_\w+:\w+`).FindAllString(err.Error(), -1)
	require.Len(t, fields, 3, "fields in: %v", err)
	poll.Until(t, time.Minute, "INFO shows the fields", func() bool {
		info := admin.Info(ctx, "persistence").Val()
		return !slices.ContainsFunc(fields, func(field string) bool { return !strings.Contains(info, field) })
	})
	require.NoError(t, admin.ConfigRewrite(ctx).Err())
	server.Stop()
	server.Restart(t)

	restarted := open(t, server.URL, "")
	poll.Until(t, time.Minute, "the store accepts the server", func() bool { return restarted.Check(ctx) == nil })
	assert.Equal(t, "1", server.Client(t).Get(ctx, "revocation").Val())
}

func TestSettingsAreCheckedOnlyAtTheFirstContact(t *testing.T) {
	server, ctx := redistest.Start(t, "appendonly no", "requirepass first"), t.Context()
	password := "wrong"
	s, err := OpenFunc(server.URL, func() string { return password })
	require.NoError(t, err)
	defer s.Close()

	require.NoError(t, s.CheckSettings(ctx), "with a wrong password")
	server.Stop()
	require.NoError(t, s.CheckSettings(ctx), "while the server is down")
	server.Restart(t)
	password = "first"
	require.ErrorIs(t, s.CheckSettings(ctx), errUnsafe, "at the first contact")

	admin := redis.NewClient(&redis.Options{Network: "unix", Addr: server.Socket, Password: password})
	defer admin.Close()
	require.NoError(t, admin.ConfigSet(ctx, "appendonly", "yes").Err())
	require.NoError(t, s.Check(ctx), "after the setting is corrected")

	// The server returns without the setting, as a replica may in a failover.
	server.Stop()
	server.Restart(t)
	require.NoError(t, s.Check(ctx), "after a restart")
}
