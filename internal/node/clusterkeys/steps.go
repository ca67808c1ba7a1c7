package clusterkeys

import (
	"context"
	"errors"
	"time"

	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Begin generates a new cluster key and commits its ID. It saves the key first, because no other
// node has a copy. If the key of an earlier attempt was lost, the parameter replaces is the ID of
// that key. Otherwise it is "".
func (c *Call) Begin(ctx context.Context, img *store.Image, roll, replaces string) error {
	k := c.Keys
	if err := k.options.CheckDiskSpace(); err != nil {
		return err
	}

	// 1. Generate the key.
	old, err := k.SealingKey(img)
	if err != nil {
		return err
	}

	key, err := pki.NewClusterKey()
	if err != nil {
		return err
	}

	requestKey, err := k.sealRequestKey(img, old)
	if err != nil {
		return err
	}

	step := mutation.Rekey{
		Step:       mutation.RekeyBegin,
		Roll:       roll,
		Key:        mutation.KeyName{ID: key.ID(), Check: key.Check()},
		Replaces:   replaces,
		RequestKey: requestKey,
	}

	// 2. Save it, and only then commit its ID.
	k.mu.Lock()
	k.made = step.Key.Check
	err = k.saveLocked(pki.NewKeyring(old, key))
	k.mu.Unlock()
	if err != nil {
		return store.Errorf(store.CodeUnavailable, "nothing was changed: cannot save the new cluster key: %v", err)
	}
	if err := c.Step(ctx, step); err != nil {
		if errors.Is(err, store.ErrUnavailable) { // the step was definitely not committed
			k.mu.Lock()
			k.made = ""
			k.mu.Unlock()
		}
		return err
	}

	k.log.Info("starting a cluster key rotation", "key", key.ID(), "old", old.ID(), "replaces", replaces, "actor", c.Actor)
	return nil
}

// Step proposes one step of a cluster key rotation.
func (c *Call) Step(ctx context.Context, step mutation.Rekey) error {
	index, err := core.CommitSystemMutation(ctx, c.Keys.node, c.Actor, mutation.SysRekey, step)
	c.index = max(c.index, index)
	return err
}

// HandOut activates the new cluster key once the members have fetched it. Until then, it returns
// descriptions of the members that lack the key.
func (c *Call) HandOut(ctx context.Context, img *store.Image, state *mutation.Rollover) (waiting []string, err error) {
	k := c.Keys
	if _, ok := k.Ring().Key(state.Next.ID, state.Next.Check); !ok {
		return nil, c.findOrReplace(ctx, img, state)
	}

	unlock, err := k.options.LockMembers(ctx) // prevents promotions between the check and the switch
	if err != nil {
		return nil, err
	}
	defer unlock()
	waiting = c.WaitingFor(state.Next)
	if len(waiting) > 0 {
		return waiting, nil
	}
	if err := c.Step(ctx, mutation.Rekey{Step: mutation.RekeySwitch, Roll: state.Roll, Key: state.Next}); err != nil {
		return nil, err
	}

	k.log.Info("activated the new cluster key", "key", state.Next.ID)
	return nil, nil
}

// findOrReplace asks the members for the new cluster key, which an earlier leader generated and
// this leader does not have. If no member has the key, it generates a replacement.
func (c *Call) findOrReplace(ctx context.Context, img *store.Image, state *mutation.Rollover) error {
	k := c.Keys
	k.mu.Lock()
	k.asked = time.Time{} // skip the usual delay between requests for a key
	k.mu.Unlock()
	if _, err := k.Update(img); err != nil {
		return store.Errorf(store.CodeUnavailable, "nothing was changed: cannot save the new cluster key: %v", err)
	}
	if _, ok := k.Ring().Key(state.Next.ID, state.Next.Check); ok {
		return nil
	}

	k.log.Warn("no node has the new cluster key that an earlier leader generated; generating a replacement key", "key", state.Next.ID)
	return c.Begin(ctx, img, state.Roll, state.Next.ID)
}

// WaitingFor describes the members that delay the switch to a new cluster key because they do not
// have it yet. The switch waits for every voter, and for a short time also for non-voters that
// respond. An offline non-voter fetches the key when it returns.
func (c *Call) WaitingFor(key mutation.KeyName) (waiting []string) {
	k := c.Keys
	for _, m := range k.node.Members() {
		if m.ID == k.node.ID() {
			continue
		}

		p, ok := k.options.Heard(m.ID)
		switch {
		case ok && p.HasKey(key):
		case !ok && m.Voter:
			waiting = append(waiting, m.Name+" is not responding")
		case ok && (m.Voter || time.Since(c.Began) < voterlessTime):
			waiting = append(waiting, m.Name+" does not have the new key yet")
		}
	}

	if len(waiting) > 0 {
		k.options.AskMembers() // their status may be half a second old
	}
	return waiting
}
