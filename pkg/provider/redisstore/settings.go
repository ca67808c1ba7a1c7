package redisstore

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
)

var errUnsafe = errors.New("this Redis can lose revocations")

// aofSteps tells an operator how to turn on the append-only file. The order matters, because a server that starts
// with that setting ignores its snapshot, even if it has no complete append-only file yet.
const aofSteps = `run "CONFIG SET appendonly yes" on the running server and on every replica, wait until "INFO persistence" shows ` +
	`aof_rewrite_in_progress:0, aof_rewrite_scheduled:0 and aof_last_bgrewrite_status:ok, and only then put "appendonly yes" ` +
	`in their configuration files, or Redis restarts empty`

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
	if err != nil {
		return err
	}
	if info["loading"] == "1" { // it reports no append-only file while it reads that file
		return errors.New("this Redis is loading its data")
	}

	var problems []string
	if policy := info["maxmemory_policy"]; policy != "" && policy != "noeviction" {
		problems = append(problems, "it has the policy "+policy+
			`, so run "CONFIG SET maxmemory-policy noeviction" on every server, and put that setting in their configuration files`)
	}
	if info["aof_enabled"] == "0" && !s.AllowNoAOF {
		problems = append(problems, "it has no append-only file, so "+aofSteps+
			"; to accept the risk instead, give cpctl-provider --redis-allow-no-aof, or set Store.AllowNoAOF")
	}
	if len(problems) > 0 {
		return fmt.Errorf("%w: %s", errUnsafe, strings.Join(problems, "; also, "))
	}
	s.accepted.Store(true)
	return nil
}
