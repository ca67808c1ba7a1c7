package members

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Joiner sends a new node's requests to the cluster that it is joining.
type Joiner interface {
	// Enrol requests a certificate and the cluster key.
	Enrol(ctx context.Context, req cluster.EnrolRequest) (*cluster.Enrolment, error)

	// Admit requests membership, using the enrolled node's credentials.
	Admit(ctx context.Context, req cluster.AdmitRequest, own pki.Credentials) error
}

const (
	// The first attempt of a request is short, so that the log soon shows what is wrong. Later ones leave time
	// for slow lookups by this node, by the member that forwards the request, and by the leader.
	firstJoinWait = 10 * time.Second
	joinWait      = 30 * time.Second

	joinPause = 500 * time.Millisecond
)

// Join requests membership until the cluster grants it or the node stops.
func (m *Membership) Join(ctx context.Context) {
	var logged limit.Once
	for wait := firstJoinWait; ; wait = joinWait {
		err := m.askToBeAdmitted(ctx, wait)
		if err == nil {
			break
		}
		if errors.Is(err, store.ErrDenied) { // its certificate was revoked: later attempts fail as well
			m.Node.Fail(fmt.Errorf("join the cluster: %w", err))
			return
		}

		if ctx.Err() == nil && logged.Changed(firstHint(err)) {
			m.Log.Warn("this node has not been admitted to the cluster yet", "error", err, "advertise", m.Identity.Advertise)
		}

		if !loop.Sleep(ctx, joinPause) {
			return
		}
	}

	if err := m.Dir.SavePhase(m.Identity, nodedir.PhaseMember); err != nil {
		m.Log.Error("failed to save this node's membership", "error", err)
	}
	m.Log.Info("admitted to the cluster", "cluster", m.Identity.ClusterID)
}

// ResumeJoin announces the address of a node that has restarted before it applied its admission.
// [Membership.KeepAddress] cannot tell whether such a node has moved, because its log may not list it yet.
//
// It returns once a leader has contacted the node. Unlike in [Membership.Join], a refusal is not fatal:
// the node is a member already, and --join may lead to another cluster by now.
func (m *Membership) ResumeJoin(ctx context.Context) {
	var logged limit.Once
	var lastErr error
	for loop.Sleep(ctx, movePause) {
		if m.Raft.SinceContact() >= 0 {
			return
		}
		if lastErr != nil && logged.Changed(firstHint(lastErr)) {
			m.Log.Warn("this node has not caught up, and cannot send its address to a leader", "error", lastErr, "advertise", m.Identity.Advertise,
				"hint", "retrying; check that --join names a running member")
		}
		lastErr = m.announceAnywhere(ctx)
	}
}

// announceAnywhere sends this node's address through the members in its log. Those may be long gone, so
// it falls back to the ones that it was asked to join.
func (m *Membership) announceAnywhere(ctx context.Context) error {
	all, _, err := m.Raft.Configuration()
	if err == nil {
		err = m.notifyLeader(all)
	}
	if err != nil && m.Joiner != nil {
		return m.askToBeAdmitted(ctx, joinWait)
	}
	return err
}

// askToBeAdmitted sends one membership request to the cluster.
func (m *Membership) askToBeAdmitted(ctx context.Context, wait time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return m.Joiner.Admit(ctx, cluster.AdmitRequest{NodeID: m.Identity.NodeID, Address: m.Identity.Advertise, Level: mutation.Level}, m.Credentials())
}

// firstHint returns the first line of an error's hint, or the error itself if it has no hint. After
// a timeout the hint is more useful than the message: the message has only the elapsed time, while
// the hint starts with the errors from the servers. The hint therefore tells a repeated failure from a new one.
func firstHint(err error) error {
	var e *store.Error
	if !errors.As(err, &e) || e.Hint == "" {
		return err
	}
	line, _, _ := strings.Cut(e.Hint, "\n")
	return errors.New(line)
}
