package redisstore

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestDialOutlastsASlowLookup(t *testing.T) {
	simnet.Run(t, func(t *testing.T) {
		simnet.Of(t).SetName("redis.example", "127.0.0.1")
		simnet.Of(t).SetLookupDelay(5 * time.Second)
		if _, err := network.For(t.TempDir()).Listen("tcp", "127.0.0.1:6379"); err != nil {
			t.Fatal(err)
		}
		s, err := openServer("redis://127.0.0.1:6379", func() string { return "" }) // go-redis would look up a name in the real DNS
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()

		// Dial as the pool does. Its own context would not select the simulated network.
		options := s.client.(*redis.Client).Options()
		ctx, cancel := context.WithTimeout(simnet.Context(t), options.DialTimeout)
		defer cancel()
		if _, err := options.Dialer(ctx, "tcp", "redis.example:6379"); err != nil {
			t.Errorf("dial: %v", err)
		}
		if s.timeout != defaultTimeout {
			t.Errorf("an operation may take %s, want %s", s.timeout, defaultTimeout)
		}
	})
}
