package level

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/store"
)

// Members provides the cluster's members and their status.
type Members interface {
	// Configuration returns the voters and non-voters in the latest Raft configuration, and the
	// index of its log entry.
	Configuration() (all []cluster.Member, index uint64, err error)

	// AskAll polls the status of all other members and waits until each responds or times out.
	AskAll()

	// LastHeard returns the latest status reported by a member, which may be this node. The Seen
	// field holds the time of the report.
	LastHeard(nodeID string) (cluster.Progress, bool)
}

// Options configures a [Raiser].
type Options struct {
	Node    core.Node
	Members Members

	// LockMembers blocks membership changes until unlock is called.
	LockMembers func(ctx context.Context) (unlock func(), err error)

	// Max is the highest cluster level that this node allows (--max-level).
	Max uint32

	Log    *slog.Logger
	Record func(audit.Event) // called each time the cluster level is raised
}

// Raiser raises the cluster level. It works only on the leader.
type Raiser struct {
	Options
	exceeded sync.Once // logs once that the cluster is above Max
}

// patience is how long to keep polling an unresponsive member. It is enough for a busy one.
const patience = 3 * time.Second

// New returns the raiser of a node.
func New(o Options) *Raiser {
	return &Raiser{Options: o}
}

// Ready returns the highest cluster level that this node allows: Max, or the current cluster level
// if that is already higher.
func (r *Raiser) Ready() uint32 {
	level := complete.Level(r.Node.Image())
	if level > r.Max {
		r.exceeded.Do(func() {
			r.Log.Warn("--max-level has no effect: the cluster is already at a higher level, which cannot be lowered", "level", level, "max_level", r.Max)
		})
	}
	return max(level, r.Max)
}

// Raise raises the cluster level to at least the given level, after every member has confirmed that
// it is ready. Otherwise it fails with [store.CodeRefused] and names the members that are not
// ready. The parameter because describes the feature that needs the level, such as "protected of
// tenant/acme", and is the start of the error message. No node can join during the call.
func (r *Raiser) Raise(ctx context.Context, to uint32, because string) error {
	if complete.Level(r.Node.Image()) >= to {
		return nil
	}

	// 1. Lock the membership and poll the members.
	unlock, err := r.LockMembers(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := r.Check(ctx, to, because); err != nil {
		return err
	}

	// 2. A concurrent request may have raised the level already.
	from := complete.Level(r.Node.Image())
	if from >= to {
		return nil
	}

	// 3. Propose the new level.
	change, err := records.NewSystemMutation(mutation.SysLevel, mutation.Raise{Level: to})
	if err != nil {
		return err
	}

	_, index, err := r.Node.ProposeOwn(ctx, "", core.System, change)
	if errors.Is(err, store.ErrUnknown) { // the raise may have taken effect, but the caller's change was never proposed
		return propose.NotProposed("it is not known yet whether the cluster level was raised")
	}
	if err != nil {
		return err
	}

	r.Log.Info("raised the cluster level; nodes whose version of cpctl does not support the new level can no longer be members", "from", from, "to", to, "because", because)
	r.Record(audit.Event{Actor: core.System, Type: string(mutation.SysLevel), Target: "cluster", Index: index, Revision: r.Node.Image().Revision(), Result: audit.OK})
	return nil
}

// Check is a dry run of [Raiser.Raise].
func (r *Raiser) Check(ctx context.Context, to uint32, because string) error {
	if err := r.Node.ConfirmLeadership(ctx); err != nil { // make sure that the member list and the state are current
		return err
	}
	if complete.Level(r.Node.Image()) >= to {
		return nil
	}

	began := time.Now()
	for {
		r.Members.AskAll()
		found, err := r.findObstacles(to, began)
		if err != nil {
			return err
		}

		switch {
		case found.none():
			return nil
		case found.certain() || time.Since(began) > patience:
			return found.refusal(to, because)
		}

		if !loop.Sleep(ctx, askPause) {
			return propose.NotProposed(propose.CallerGone)
		}
	}
}

// askPause is the delay between polls of an unresponsive member.
const askPause = 100 * time.Millisecond

// obstacles lists the names of the members that prevent raising the cluster level.
type obstacles struct {
	old    []string // members whose version does not support the level
	held   []string // members that support the level but are limited by --max-level
	silent []string // members that have not responded
}

// findObstacles returns the members that are not ready for the given cluster level. It ignores
// responses that are older than the parameter since, because the member may have restarted with
// another version.
func (r *Raiser) findObstacles(to uint32, since time.Time) (found obstacles, err error) {
	all, _, err := r.Members.Configuration()
	if err != nil {
		return found, err
	}

	for _, member := range all {
		name := cmp.Or(member.Name, member.ID)
		p, known := r.Members.LastHeard(member.ID)

		switch {
		case !known, p.Seen.Before(since) && member.ID != r.Node.ID():
			found.silent = append(found.silent, name)
		case p.Level == 0, p.KnownLevel < to && to > 2: // versions that support only level 1 report neither field
			found.old = append(found.old, name)
		case p.Level < to:
			found.held = append(found.held, name)
		}
	}

	return found, nil
}

// none reports whether all members are ready.
func (o obstacles) none() bool { return len(o.old)+len(o.held)+len(o.silent) == 0 }

// certain reports whether some member definitely blocks the new cluster level, so that polling
// again would not help.
func (o obstacles) certain() bool { return len(o.old)+len(o.held) > 0 }

// refusal returns an error that names the members that are not ready and how to fix each.
func (o obstacles) refusal(to uint32, because string) *store.Error {
	var reasons, steps []string
	if len(o.old) > 0 {
		reasons = append(reasons, fmt.Sprintf("%s: older version", names(o.old)))
		steps = append(steps, "upgrade "+names(o.old))
	}
	if len(o.held) > 0 {
		reasons = append(reasons, fmt.Sprintf("%s: started with --max-level", names(o.held)))
		steps = append(steps, fmt.Sprintf("restart %s without --max-level", names(o.held)))
	}
	if len(o.silent) > 0 {
		reasons = append(reasons, fmt.Sprintf("%s: not responding", names(o.silent)))
		steps = append(steps, fmt.Sprintf("restart or remove %s", names(o.silent)))
	}

	return store.Errorf(store.CodeRefused, "%s requires cluster level %d, but not all nodes are ready for that level (%s)", because, to, strings.Join(reasons, "; ")).
		WithHint("%s, then try again; nothing was changed", strings.Join(steps, ", "))
}

// names joins names as in "a, b and c".
func names(all []string) string {
	if len(all) == 1 {
		return all[0]
	}
	last := len(all) - 1
	return strings.Join(all[:last], ", ") + " and " + all[last]
}

// CheckNewcomer rejects a joining node that does not support the cluster level, because the node
// would stop at the first entry of that level. The parameter known is the highest level that the
// node reports, or 0 if it reports none. version is the leader's cpctl version, which the error's
// hint recommends installing.
func CheckNewcomer(img *store.Image, name string, known uint32, version string) error {
	known = max(known, mutation.FoundingLevel) // versions that support only level 1 report nothing
	level := complete.Level(img)
	if known >= level {
		return nil
	}
	return store.Errorf(store.CodeRefused, "node %q runs a version of cpctl that supports cluster levels up to %d, but this cluster is at level %d", name, known, level).
		WithHint("install the leader's version (%s) or later and restart the node; its credentials for joining are still valid", version)
}
