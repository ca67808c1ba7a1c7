package redisstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"
)

var errUnsafe = errors.New(`this Redis can lose revocations, so give it "appendonly yes" and "maxmemory-policy noeviction"`)

// CheckSettings returns an error if the server reports that it has no append-only file, or that it evicts keys. All
// operations then fail with that error, so call CheckSettings at startup to fail early. It returns nil if the server
// cannot be reached, and the first operation that reaches it makes the check.
//
// Once a server has passed, the check is not repeated, so that it cannot add an outage to a failover. A server that
// does not report its settings passes.
func (s *Store) CheckSettings(ctx context.Context) error {
	ctx, cancel := s.limit(ctx)
	defer cancel()
	if err := s.admit(ctx); errors.Is(err, errUnsafe) {
		return err
	}
	return nil
}

// admit returns nil if the server may be used.
func (s *Store) admit(ctx context.Context) error {
	if s.accepted.Load() {
		return nil
	}
	info, err := s.Info(ctx)
	if _, refused := errors.AsType[redis.Error](err); refused {
		// The server hides INFO, unless it refuses other commands too, as it does after a wrong password.
		_, err = valueOrNil(s.client.Get(ctx, keyPrefix+"check"))
	}
	switch policy := info["maxmemory_policy"]; {
	case err != nil:
		return err
	case info["loading"] == "1": // it reports no append-only file while it reads that file
		return errors.New("this Redis is loading its data")
	case policy != "" && policy != "noeviction":
		return fmt.Errorf("%w: it has the policy %s", errUnsafe, policy)
	case info["aof_enabled"] == "0" && !s.AllowNoAOF:
		return fmt.Errorf("%w: it has no append-only file; to accept that, give cpctl-provider --redis-allow-no-aof, or set Store.AllowNoAOF", errUnsafe)
	}
	s.accepted.Store(true)
	return nil
}
