package clusterkeys

import (
	"context"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
)

// fetchTimeout limits the request to each member, so that one that hangs does not hide the others.
const fetchTimeout = time.Second

// fetchLocked asks the members for a cluster key that this node lacks. The parameter seals is true
// if it is the active key, which encrypts new values.
func (k *Keys) fetchLocked(want mutation.KeyName, seals bool) (key pki.ClusterKey, ok bool) {
	if k.options.Fetch == nil || time.Since(k.asked) < askEvery {
		return key, false
	}

	for _, m := range k.node.Members() {
		if m.ID == k.node.ID() {
			continue
		}

		ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
		b, err := k.options.Fetch(ctx, m, want.ID)
		cancel()
		if err != nil {
			k.log.Debug("failed to fetch the cluster key from a member", "name", m.Name, "key", want.ID, "error", err)
			continue
		}

		key, err = pki.ParseClusterKey(b)
		clear(b)
		if err == nil && key.ID() == want.ID && key.Check() == want.Check {
			k.log.Info("fetched a cluster key", "key", want.ID, "from", m.Name)
			return key, true
		}
		k.log.Warn("a member returned the wrong cluster key", "name", m.Name, "key", want.ID)
	}

	k.asked = time.Now()
	k.warnLocked(want, seals)
	return pki.ClusterKey{}, false
}

// warnLocked logs that no member provides a key, at most once per warnEvery.
func (k *Keys) warnLocked(want mutation.KeyName, seals bool) {
	if time.Since(k.warned) < warnEvery {
		return
	}

	k.warned = time.Now()
	if !seals {
		k.log.Warn("this node lacks one of the two cluster keys in the current key rotation, and no member can provide it", "wanted", want.ID)
		return
	}
	k.log.Error("this node lacks the active cluster key and no member provides it: the node cannot lead or be promoted until it has the key",
		"wanted", want.ID, "has", k.Ring().IDs())
}
