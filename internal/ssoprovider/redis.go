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
	if err := p.config.Redis.Check(ctx); err != nil {
		r.problemf("Redis is unreachable or unusable, so only services can get tokens: %v", err)
		return
	}

	const risk = "an evicted revocation makes its token active again"
	switch policy := info["maxmemory_policy"]; {
	case infoErr != nil, policy == "":
		r.warnf("Redis does not report its maxmemory-policy, which must be noeviction: %s", risk)
	case policy != "noeviction":
		r.warnf("Redis has the maxmemory-policy %s instead of noeviction: %s", policy, risk)
	}
	if info["aof_enabled"] == "0" {
		r.warnf(`Redis lacks "appendonly yes": after a crash, recently revoked tokens are active again`)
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

// WatchReplicas compares the secret key with that of the other replicas until ctx is done.
func (p *Provider) WatchReplicas(ctx context.Context) {
	for p.config.Redis != nil {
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
