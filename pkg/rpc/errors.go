package rpc

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// describeUnknown returns the error for a change whose outcome is unknown. last is the failure that ended the
// call. reported is the last unknown outcome that a server reported, or nil if only responses were lost.
type describeUnknown func(last, reported *store.Error) *store.Error

// runAgain is the usual advice for [unknownRequest].
const runAgain = "run the same command again to complete it"

// unknownRequest describes a change whose caller needs no request ID to repeat it.
func unknownRequest(advice string) describeUnknown {
	return func(last, reported *store.Error) *store.Error {
		const format = "it is not known whether the request took effect: %s"
		e, details := store.Errorf(store.CodeUnknown, format, "it was sent, but no response arrived"), detailsOf(last)
		if reported != nil {
			e = reported
			if !errtext.StatesOutcome(reported.Message) {
				e = store.Errorf(store.CodeUnknown, format, reported.Message)
			}
			if strings.Contains(details, reported.Message) { // do not repeat the message
				details = reported.Hint
			}
		}
		return e.WithHint("%s", strings.TrimLeft(details+"\n"+advice, "\n"))
	}
}

func unknownWrite(requestID string) describeUnknown {
	return func(last, _ *store.Error) *store.Error {
		return store.Errorf(store.CodeUnknown, "it is not known whether the change was made (request ID %s)", requestID).
			WithHint("%s", detailsOf(last))
	}
}

func unknownApply(requestID string) describeUnknown {
	return func(last, _ *store.Error) *store.Error {
		return store.Errorf(store.CodeUnknown, "it is not known whether the manifests were applied (request ID %s): %v", requestID, last).
			WithHint("run the same command again; changes that were already applied are not repeated")
	}
}

func unknownRestore(requestID string) describeUnknown {
	return func(last, _ *store.Error) *store.Error {
		return store.Errorf(store.CodeUnknown, "it is not known whether the archive was restored (request ID %s): %v", requestID, last)
	}
}

func unknownLeave(_, reported *store.Error) *store.Error {
	if reported != nil {
		return reported
	}
	return store.Errorf(store.CodeUnknown, "the node was asked to leave but did not respond").
		WithHint("check on another node whether it has left: cpctl cluster members --server HOST:PORT")
}

// detailsOf returns the hint of a call's last failure. If the retries were rejected, it adds the reason.
func detailsOf(last *store.Error) string {
	if errors.Is(last, store.ErrUnavailable) {
		return last.Hint
	}
	return strings.Trim(last.Hint+"\n"+last.Message, "\n")
}

// suggestStatus adds a hint to a CodeUnavailable error that has none.
func suggestStatus(err error) error {
	var e *store.Error
	if errors.As(err, &e) && e.Code == store.CodeUnavailable && e.Hint == "" {
		return e.WithHint("see: cpctl cluster status")
	}
	return err
}

// suggestStale adds a hint about --stale to the error of a read that found no leader.
func suggestStale(o cluster.ReadOptions, err error) error {
	var e *store.Error
	noLeader := errors.As(err, &e) && errors.Is(e, errNoLeader)
	if !noLeader || o.Stale {
		return err
	}
	return e.WithHint("%s\nto read a node's last known state, run the same command with --stale", e.Hint)
}

// errNoLeader is wrapped by the error of a call that reached servers but no leader.
var errNoLeader = errors.New("no leader")

// timedOut returns the error for a call that timed out before any server executed it. failures holds
// the reason for the last failure of each server.
func (c *Client) timedOut(failures map[string]string, after time.Duration) *store.Error {
	servers := strings.Join(c.opts.Servers, ", ")
	var lines, reasons []string
	reached := ""
	for _, s := range c.allServers() {
		why := failures[s.String()]
		if why == "" {
			continue
		}
		lines = append(lines, s.String()+" "+why)
		reasons = append(reasons, why)
		if !isConnectError(why) {
			reached = s.address
		}
	}

	if len(lines) == 0 { // the host names now resolve to addresses that have not been tried
		for _, s := range slices.Sorted(maps.Keys(failures)) {
			lines = append(lines, s+" "+failures[s])
			reasons = append(reasons, failures[s])
		}
	}
	if i := slices.IndexFunc(reasons, errtext.IsAboutIssuer); i >= 0 {
		return store.Errorf(store.CodeUnavailable, "%s", reasons[i]).
			WithHint("check the trust's issuer URL and that the leader can reach it, or create the trust with --jwks-file")
	}
	took := ""
	if d := after.Round(100 * time.Millisecond); d > 0 {
		took = " after " + d.String()
	}
	if reached == "" && slices.Contains(reasons, wire.NoAnswer) {
		return store.Errorf(store.CodeUnavailable, "no response from %s%s", servers, took).
			WithHint("%s\nthe node may be hung, or the network may be down; try another member with --server",
				strings.Join(lines, "; "))
	}
	if reached == "" {
		return store.Errorf(store.CodeUnavailable, "cannot connect to %s%s", servers, took).
			WithHint("%s\n%s", strings.Join(lines, "; "), c.unreachableHint())
	}

	e := store.Errorf(store.CodeUnavailable, "request to %s timed out%s", servers, took) // the hint has the reasons
	if slices.ContainsFunc(reasons, isAboutLeadership) {
		e = store.Errorf(store.CodeUnavailable, "%w among %s%s", errNoLeader, servers, took)
	}
	e.Hint = strings.Join(lines, "; ") + "\nsee: cpctl cluster status --server " + store.ShellWord(reached)
	all := strings.Join(reasons, "\n")
	switch {
	case !errtext.IsNoLeader(all):
	case errtext.IsTooLittleSpace(all):
		e.Hint += "\nfree up disk space on those nodes so that the voters can elect a leader"
	default:
		e.Hint += "\nif a majority of the voters is permanently lost, see: cpctl recover plan --help"
	}
	return e
}

// chosenNames matches the parts of a node's message that users choose: a quoted name, the name after a
// leading "node", a path or an object, and HOST:PORT.
var chosenNames = regexp.MustCompile(`"[^"]*"|(^|: )node \S+|\S*/\S*|\S+:\d+`)

// isAboutLeadership is like [errtext.IsAboutLeadership], but is not misled by a name such as "leader-1".
func isAboutLeadership(why string) bool {
	return errtext.IsAboutLeadership(chosenNames.ReplaceAllString(why, " "))
}

// isConnectError reports whether why, a result of [wire.Reason], means that the server was
// unreachable.
func isConnectError(why string) bool {
	return slices.Contains([]string{
		wire.NoAnswer,
		errSelf.Error(),
		"connection refused",
		"no such file or directory",
		"permission denied",
		"i/o timeout",
		"no route to host",
		"network is unreachable",
		"host is unreachable",
		"no such host",
	}, why)
}
