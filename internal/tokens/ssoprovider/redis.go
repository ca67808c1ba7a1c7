package ssoprovider

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
)

// checkRedis reports whether Redis can serve as the store.
func (p *Provider) checkRedis(ctx context.Context, r *report) {
	info, infoErr := p.config.Redis.Info(ctx)
	switch {
	case info["cluster_enabled"] == "1":
		r.problemf("Redis Cluster is not supported: use one master, with or without Sentinel")
		return
	case info["redis_mode"] == "sentinel", info["server_mode"] == "sentinel": // Valkey has the second name
		r.problemf("the server in --redis is a sentinel: add ?master_name=NAME to the URL")
		return
	}
	if err := p.config.Redis.CheckSettings(ctx); err != nil {
		r.problemf("%v", err)
		return
	}
	if err := p.config.Redis.Check(ctx); err != nil {
		r.problemf("Redis is unreachable or unusable, so only services can get tokens: %v", err)
		return
	}

	if infoErr != nil || info["maxmemory_policy"] == "" || info["aof_enabled"] == "" {
		r.warnf(`Redis does not report its settings: check that it has "appendonly yes" and "maxmemory-policy noeviction", ` +
			"or revoked tokens can become active again; if it lacks the first, follow the steps in " +
			"docs/tokens/provider-production.md#redis, because only adding that line to its file empties it")
	}
	if differs, _ := p.secretKeyDiffers(ctx); differs {
		r.problemf("%s", secretKeyProblem)
	}
}

// The first replica keeps a fingerprint of its secret key in Redis. It expires soon after the last
// replica with that key has stopped, so a new key needs no extra step.
const (
	fingerprintKey      = "secret-key"
	fingerprintInterval = 10 * time.Second
	fingerprintLifetime = 3 * fingerprintInterval

	secretKeyProblem = "--secret-key-file differs from that of a replica that ran in the last 30 seconds, so they reject each other's opaque tokens and can log users out"
)

func (p *Provider) secretKeyDiffers(ctx context.Context) (bool, error) {
	stored, err := p.config.Redis.Get(ctx, fingerprintKey)
	return stored != nil && !bytes.Equal(stored, p.fingerprint), err
}

// WatchRedis compares the secret key with that of the other replicas until ctx is done. It also makes the provider
// unready while the store refuses the server's settings, so that a rollout stops.
func (p *Provider) WatchRedis(ctx context.Context) {
	for p.config.Redis != nil {
		err := p.config.Redis.CheckSettings(ctx)
		if wasUnsafe := p.unsafeRedis.Swap(err != nil); err != nil && !wasUnsafe {
			slog.Error("the provider has a problem", "problem", err)
		}
		if differs, err := p.secretKeyDiffers(ctx); err == nil { // cpctl_provider_redis_up reports errors
			if differed := p.keyMismatch.Swap(differs); differs && !differed {
				slog.Error("the provider has a problem", "problem", secretKeyProblem)
			}
			if !differs {
				p.config.Redis.Put(ctx, fingerprintKey, p.fingerprint, time.Now().Add(fingerprintLifetime))
			}
		}
		if !loop.Sleep(ctx, fingerprintInterval) {
			return
		}
	}
}
