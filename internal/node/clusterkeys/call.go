package clusterkeys

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	callTime      = 2 * time.Second       // time budget of a call, after which it returns its progress
	pollInterval  = 50 * time.Millisecond // delay between checks while a call waits
	voterlessTime = 5 * time.Second       // how long to wait for responsive non-voters to fetch the new cluster key
)

// Rekey starts a rotation of the cluster key, or continues one that an earlier call or leader
// started. It may return before the rotation is finished, in which case the caller calls again with
// the Roll of the response. For a finished rotation it returns the recorded result. It runs only on
// the leader. The steps are:
//
//	begin   the leader saves the new key and commits its ID;
//	        each node fetches the key and reports when it is saved
//	switch  once every voter has it, the new key encrypts and the old one only decrypts
//	rewrap  values encrypted with the old key are re-encrypted with the new one
//	retire  once no value needs the old key, every node deletes it
//
// Each step is a command, and the state determines the next one. The cluster works normally between
// any two steps, so a crash is harmless.
func (k *Keys) Rekey(ctx context.Context, req cluster.RekeyRequest, by access.Actor) (*cluster.Rekeyed, error) {
	if err := core.MayDo(ctx, k.node, by, access.Rotate, ""); err != nil {
		return nil, err
	}
	if err := store.CheckRequestID(req.Roll); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "%v", err)
	}

	select {
	case <-k.rekeying:
		defer func() { k.rekeying <- struct{}{} }()
	case <-ctx.Done():
		return nil, propose.NotProposed("another request is rotating the cluster key")
	}

	c := &Call{Keys: k, Actor: by.String(), Began: time.Now()}
	return c.run(ctx, req.Roll)
}

// Call is one call of Rekey. Its steps are exported for tests, which stop nodes between
// them.
type Call struct {
	Keys  *Keys
	Actor string
	Began time.Time

	index uint64 // log index of the last step
}

// run performs steps until the rotation is finished or the call's time budget is used up.
func (c *Call) run(ctx context.Context, roll string) (*cluster.Rekeyed, error) {
	for {
		// 1. Perform the next step for the current state.
		img := c.Keys.node.Image()
		state := clusterinfo.Rollover(img)
		if past, ok := state.Done(roll); ok {
			return c.ended(ctx, &past)
		}
		if state.Phase != "" && state.Roll != roll && state.Roll != clusterinfo.InheritedRoll {
			// Another rotation is running. Return its ID before performing any step, so that the caller
			// uses that ID from now on. Otherwise a caller that lost the response to the last step would
			// retry with its own ID and start a second rotation.
			return c.Progress(state.Roll, nil), nil
		}
		waiting, err := c.next(ctx, img, &state, roll)
		if errors.Is(err, store.ErrConflict) && !c.late() {
			waiting = []string{err.Error()} // the state has changed; read it again
			err = nil
		}
		if err != nil {
			return nil, err
		}

		// 2. Poll again if the step is waiting for something.
		if c.late() {
			return c.Progress(roll, waiting), nil
		}
		if len(waiting) == 0 {
			continue
		}
		if !loop.Sleep(ctx, pollInterval) {
			return c.Progress(roll, waiting), nil
		}
	}
}

// next performs the step for the current phase. waiting describes anything that blocks it.
func (c *Call) next(ctx context.Context, img *store.Image, state *mutation.Rollover, roll string) (waiting []string, err error) {
	switch state.Phase {
	case "":
		return nil, c.Begin(ctx, img, roll, "")
	case mutation.RollBegun:
		return c.HandOut(ctx, img, state)
	case mutation.RollSwitched:
		return c.resealOrRetire(ctx, img, state)
	}

	return nil, nil
}

// late reports whether the call's time budget is used up.
func (c *Call) late() bool { return time.Since(c.Began) >= callTime }

// Progress returns the progress of a rotation, which may be finished or not yet started. The
// response has the ID to pass to the next call.
func (c *Call) Progress(roll string, waiting []string) *cluster.Rekeyed {
	img := c.Keys.node.Image()
	state := clusterinfo.Rollover(img)
	if past, ok := state.Done(roll); ok {
		return c.done(&past)
	}

	out := &cluster.Rekeyed{
		Roll:     cmp.Or(state.Roll, roll),
		Phase:    state.Phase,
		KeyID:    state.Next.ID,
		OldKeyID: clusterinfo.ClusterKeys(img)[0].ID,
		Values:   state.Values,
		Waiting:  waiting,
		Index:    img.Index,
	}
	if state.Roll == clusterinfo.InheritedRoll { // the caller's own rotation follows
		out.Roll = roll
	}
	if state.Phase == mutation.RollSwitched {
		out.KeyID = clusterinfo.ClusterKeys(img)[0].ID
		out.OldKeyID = state.Old.ID
	}
	return out
}

// done returns the response for a finished rotation.
func (c *Call) done(past *mutation.PastKey) *cluster.Rekeyed {
	return &cluster.Rekeyed{
		Roll:     past.Roll,
		Phase:    "retired",
		KeyID:    past.By,
		OldKeyID: past.ID,
		Values:   past.Values,
		Index:    max(c.index, c.Keys.node.Image().Index),
		Done:     true,
	}
}

// ended returns the response for a finished rotation. It first waits, within the time budget, for
// the responsive members to delete the old key.
func (c *Call) ended(ctx context.Context, past *mutation.PastKey) (*cluster.Rekeyed, error) {
	out := c.done(past)
	for {
		out.Waiting = nil
		for _, m := range c.Keys.node.Members() {
			p, ok := c.Keys.options.Heard(m.ID)
			if ok && p.HasKey(past.KeyName) {
				out.Waiting = append(out.Waiting, m.Name+" still has the old key")
			}
		}

		if len(out.Waiting) == 0 || c.late() {
			return out, nil
		}

		c.Keys.options.AskMembers()
		if !loop.Sleep(ctx, pollInterval) {
			return out, nil
		}
	}
}
