package level

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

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
