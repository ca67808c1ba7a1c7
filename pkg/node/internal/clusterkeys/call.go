package clusterkeys

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	callTime      = 2 * time.Second       // of one call; the caller sees the progress, and calls again
	lookEvery     = 50 * time.Millisecond // at what a call waits for
	voterlessTime = 5 * time.Second       // for members without a vote that answer and do not get the key
)

// Rekey replaces the cluster's key, or continues what an earlier call, or an earlier leader, has begun.
// It returns after a while even if there is more to do; the caller calls again with the Roll of the
// answer. A finished id is answered from the record. Only the leader does it.
//
//	begin   the new key is on this node's disk, its name is in the state
//	        every node fetches it, and says so once it is on its disk
//	switch  every voter has it: it seals from now on, the old one opens
//	rewrap  values that are sealed under the old key are sealed under the new one
//	retire  the old key seals nothing any more: every node gives it up
//
// Each step is a command, and the state says which is next. A crash leaves the cluster at
// one of them, where it works as before.
func (k *Keys) Rekey(ctx context.Context, roll string, by access.Actor) (*cluster.Rekeyed, error) {
	if err := core.MayDo(ctx, k.node, by, access.Rotate, ""); err != nil {
		return nil, err
	}
	if err := store.CheckRequestID(roll); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "%v", err)
	}

	select {
	case <-k.rekeying:
		defer func() { k.rekeying <- struct{}{} }()
	case <-ctx.Done():
		return nil, propose.NotProposed("another call rolls the cluster key over")
	}

	c := &Call{Keys: k, Actor: by.String(), Began: time.Now()}
	return c.run(ctx, roll)
}

// Call is one call of Rekey. Its steps are exported for tests, which stop nodes between
// them.
type Call struct {
	Keys  *Keys
	Actor string
	Began time.Time

	index uint64 // log index of the last step
}

// run takes steps until the roll-over is done, or the time of the call is over.
func (c *Call) run(ctx context.Context, roll string) (*cluster.Rekeyed, error) {
	for {
		// 1. Take the next step by the state.
		img := c.Keys.node.Image()
		state := records.Rollover(img)
		if past, ok := state.Done(roll); ok {
			return c.ended(ctx, &past)
		}
		if state.Phase != "" && state.Roll != roll {
			// The caller learns the id before any step. If it lost the answer to the last
			// step, a retry with its own id would begin a second roll-over.
			return c.Progress(state.Roll, nil), nil
		}
		waiting, err := c.next(ctx, img, &state, roll)
		if errors.Is(err, store.ErrConflict) && !c.late() {
			waiting = []string{err.Error()} // the state has changed: it is read again
			err = nil
		}
		if err != nil {
			return nil, err
		}

		// 2. Look again soon if something is missing.
		if c.late() {
			return c.Progress(roll, waiting), nil
		}
		if len(waiting) == 0 {
			continue
		}
		select {
		case <-time.After(lookEvery):
		case <-ctx.Done():
			return c.Progress(roll, waiting), nil
		}
	}
}

// next takes the step that follows in a state, and returns what it waits for.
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

// late reports whether the time of the call is over.
func (c *Call) late() bool { return time.Since(c.Began) >= callTime }

// Progress says how far the roll-over is. It may have come to its end with the last step,
// or not have begun: the next call is about the same one.
func (c *Call) Progress(roll string, waiting []string) *cluster.Rekeyed {
	img := c.Keys.node.Image()
	state := records.Rollover(img)
	if past, ok := state.Done(roll); ok {
		return c.done(&past)
	}

	out := &cluster.Rekeyed{
		Roll:     cmp.Or(state.Roll, roll),
		Phase:    state.Phase,
		KeyID:    state.Next.ID,
		OldKeyID: records.ClusterKeys(img)[0].ID,
		Values:   state.Values,
		Waiting:  waiting,
		Index:    img.Index,
	}
	if state.Phase == mutation.RollSwitched {
		out.KeyID = records.ClusterKeys(img)[0].ID
		out.OldKeyID = state.Old.ID
	}
	return out
}

// done is the answer for a roll-over that came to its end.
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

// ended answers for a roll-over that came to its end, once the members that answer have
// given the old key up, or when the time of the call is over.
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
		select {
		case <-time.After(lookEvery):
		case <-ctx.Done():
			return out, nil
		}
	}
}
