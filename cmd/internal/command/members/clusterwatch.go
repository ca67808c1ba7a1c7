package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// watchInterval is the delay between the polls of "cluster status --watch".
	watchInterval = time.Second

	// watchTimeout limits each request, so that the view shows when it is out of date.
	watchTimeout = 5 * time.Second

	// reconnectTimeout replaces watchTimeout after a failed poll. It leaves time for slow lookups.
	reconnectTimeout = 15 * time.Second
)

// statusView is what "cluster status --watch" knows about the cluster.
type statusView struct {
	status     *cluster.Status // the latest response; nil before the first
	updated    time.Time       // when status arrived
	err        error           // why the latest poll failed
	mirrors    []cluster.Mirror
	mirrorsErr error
}

// watchStatus shows the status until ctx is done. It keeps polling while no node responds.
func watchStatus(ctx context.Context, e *cli.Env, c cli.Cluster) error {
	forPeople := e.PrintsTable()
	screen := output.Screen{To: e.Out}
	defer screen.Close() // Env.End reports write errors

	var view statusView
	for {
		next := view.poll(ctx, e, c, forPeople)
		if ctx.Err() != nil {
			break
		}
		view = next

		var err error
		switch {
		case view.err != nil && !isOutage(view.err):
			return view.err
		case forPeople && e.CanRedraw():
			err = screen.Draw(view.text(e), e.Height())
		case view.err != nil:
			cli.Warn(e, cli.UnlessQuiet, "%s", outageText(view.err))
		case forPeople:
			e.Skimmable = true
			_, err = fmt.Fprintln(e.Out, view.text(e))
		default:
			err = cmp.Or(showStatus(e, view.status), e.StdoutError())
		}
		if err != nil {
			return err
		}

		loop.Sleep(ctx, watchInterval)
	}

	if errors.Is(ctx.Err(), context.DeadlineExceeded) && view.status != nil { // --timeout is a normal end
		return view.err
	}
	return ctx.Err()
}

// poll returns the next view. If no node responds, that view keeps the previous status.
func (v statusView) poll(ctx context.Context, e *cli.Env, c cli.Cluster, withMirrors bool) statusView {
	timeout := watchTimeout
	if v.err != nil {
		timeout = reconnectTimeout
	}
	statusCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	st, err := c.Status(statusCtx)
	if err != nil {
		v.err = err
		return v
	}

	v = statusView{status: st, updated: e.CurrentTime()}
	if st.Mirrors == nil || !withMirrors {
		return v
	}
	mirrorsCtx, cancel := context.WithTimeout(ctx, watchTimeout)
	defer cancel()
	list, err := c.ListMirrors(mirrorsCtx, cluster.MirrorsRequest{})
	if err != nil {
		v.mirrorsErr = err
		return v
	}

	// Mirrors with a problem come first, because a long list is cut off at the bottom of the screen.
	rank := map[string]int{cluster.MirrorDisconnected: 1, cluster.MirrorCurrent: 2}
	v.mirrors = slices.SortedStableFunc(slices.Values(list.Items), func(a, b cluster.Mirror) int { return cmp.Compare(rank[a.State], rank[b.State]) })
	return v
}

// text renders the view.
func (v statusView) text(e *cli.Env) string {
	var b strings.Builder // writing to it cannot fail
	frame := *e
	frame.Out, frame.Err, frame.ErrTerminal = &b, &b, e.OutTerminal
	line := func(color, text string) { fmt.Fprintln(frame.Wrapped(), e.Style().Color(color, output.Clean(text))) }

	heading := e.LocalTime(store.TimeOf(e.CurrentTime()))
	if e.OutTerminal {
		heading += "   Ctrl-C to quit"
	}
	line("", heading)
	if v.err != nil {
		line(output.Red, outageText(v.err))
	}
	if v.status == nil {
		return b.String()
	}
	if v.err != nil {
		line(output.Yellow, "this view is "+output.Span(e.CurrentTime().Sub(v.updated))+" old")
	}

	noteIfJoining(&frame, v.status)

	// Without the boxes of the plain status, the view fits on a screen of 24 rows.
	counts := v.status.Counts
	b.WriteByte('\n')
	frame.Pairs(append(clusterLines(e, v.status), output.Pair{"store", output.Plural(counts.Tenants, "tenant") + ", " + output.ContentsText(counts)}))
	b.WriteByte('\n')
	showNodes(&frame, v.status)
	if v.mirrorsErr != nil {
		line(output.Yellow, "cannot list the mirrors: "+output.OneLine(v.mirrorsErr.Error()))
	}
	if len(v.mirrors) > 0 {
		b.WriteByte('\n')
		frame.Table(mirrorTable(&frame, v.mirrors))
	}
	return b.String()
}

// isOutage reports whether a request failed because no node responded.
func isOutage(err error) bool {
	return cli.CodeOf(err) == store.CodeUnavailable || errors.Is(err, context.DeadlineExceeded)
}

func outageText(err error) string {
	if _, typed := errors.AsType[*store.Error](err); !typed {
		return "no response from the cluster; retrying"
	}
	return output.OneLine(err.Error()) + "; retrying"
}
