package server

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/base/limit"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// Recorder writes the audit log of this node. *audit.Log implements it.
type Recorder interface {
	// Ask logs a requested change before it is made, if the node runs with --audit-required. If Ask
	// returns an error, the change must not be made.
	Ask(context.Context, audit.Event) error
	Record(audit.Event)
	Required() bool  // reports whether changes must be logged before they are made
	Failing() string // returns why writes to the audit log are failing, or "" if they succeed
	// Recordable returns an error if changes must be logged in advance but the audit log cannot be
	// written at the moment.
	Recordable() error

	Read(behind audit.Cursor, since time.Time, most int) (*audit.Page, error)
	Wait(ctx context.Context, behind uint64)
	End() audit.Cursor
	Verify() (*audit.Report, error)
}

// auditRecord holds the audit log and the rate limiters that suppress repeated records. All calls
// are logged through recordCall.
type auditRecord struct {
	Recorder
	pending     limit.Once    // requests without a final outcome, by actor, event and request id
	refusals    limit.Once    // rejected connections and reads, by actor
	newcomers   limit.Bucket  // rejected join and login requests
	replays     limit.Bucket  // logins with a JWT that was already used
	denials     limit.Buckets // denied calls, and ineffective calls of read-only roles, by actor
	ineffective limit.Buckets // other calls that change nothing, by actor
}

// RecordWith sets the audit log. It must be called before Serve. Without it nothing is
// recorded.
func (s *Server) RecordWith(r Recorder) { s.record.Recorder = r }

// hasAuditLog reports whether there is an audit log.
func (s *Server) hasAuditLog() bool { return s.record.Recorder != nil }

// newEvent returns the audit event for a call. It returns nil if the call is read-only or was
// forwarded, in which case the forwarding node records it.
func newEvent[A any](s *Server, describe func(*A) audit.Event, by Caller, args *A) *audit.Event {
	if describe == nil || by.Forwarded || !s.hasAuditLog() {
		return nil
	}

	e := describe(args)
	if e.Type == "" {
		return nil
	}
	if id, ok := strings.CutPrefix(e.Target, "node/"); ok {
		if name := s.node.NameOf(id); name != "" {
			e.Target = "node/" + name
		}
	}
	e.Actor = by.String()
	e.Serial = by.Serial
	e.Source = by.Source
	e.TenantUID = s.eventTenantUID(&e)
	return &e
}

// recordCall runs work and records its outcome before the caller gets the response. If the audit
// log is required, it also records the request before running work.
func recordCall[R any](ctx context.Context, s *Server, by access.Actor, e *audit.Event,
	outcome func(*audit.Event, R), work func(context.Context) (R, error)) (R, error) {
	work = withRecovery(s, work)
	if e == nil {
		return work(ctx)
	}

	// Clients retry requests that fail temporarily or take several steps. Write only one audit record
	// for the request, one for each stage that it reaches, and one for its outcome.
	r := &s.record
	key := e.Actor + " " + e.Type + " " + e.Target + " " + e.RequestID
	if e.Source != access.Unix && r.denials.Full(e.Actor, time.Now()) {
		var zero R
		return zero, store.Errorf(store.CodeUnavailable,
			"too many denied or ineffective requests from %s: try again shortly", e.Actor).
			WithHint("see the permissions of each role: cpctl help roles")
	}
	if !r.pending.Seen(key) {
		if err := r.Ask(ctx, *e); err != nil {
			var zero R
			return zero, err
		}
	}
	v, err := work(ctx)
	setOutcome(e, outcome, v, err)
	s.concludeTenantUID(ctx, e)
	if stage := stageOf(e, v); stage == "" {
		r.pending.Forget(key)
	} else if first, _ := r.pending.First(key, stage); !first {
		return v, err
	}

	if buckets, what := r.limitFor(by, e.Result); buckets != nil {
		ok, dropped := buckets.Take(e.Actor, 1, time.Now())
		if !ok {
			return v, err
		}
		if dropped > 0 {
			e.Message = fmt.Sprintf("%d earlier %s calls omitted; %s", dropped, what, e.Message)
		}
	}

	r.Record(*e)
	return v, err
}

// limitFor returns the rate limit for the record of a call with the given result, or nil if the call is
// always recorded. Calls that change nothing are cheap, so without a limit they could push other records
// out of the log. what describes such calls.
func (r *auditRecord) limitFor(by access.Actor, result string) (buckets *limit.Buckets, what string) {
	switch {
	case by.Source == access.Unix, result == audit.OK:
		return nil, ""
	case result == string(store.CodeDenied):
		return &r.denials, "denied"
	case by.Role != access.Node && !mayChange(by):
		return &r.denials, "ineffective"
	case result == string(store.CodeUnknown): // a writer may have changed something
		return nil, ""
	case by.Tenant != "" && !r.Required(): // a request that was logged in advance needs its outcome
		return &r.ineffective, "ineffective"
	}
	return nil, ""
}

// recordEnrolment runs and logs an enrollment, whose caller has presented only a token ID. Anyone can
// make up an ID, so the request is logged in advance only if the token exists, and the records for
// rejected requests are rate limited.
func (s *Server) recordEnrolment(ctx context.Context, token string, e *audit.Event,
	work func(context.Context) (*cluster.Enrolment, error)) (*cluster.Enrolment, error) {
	work = withRecovery(s, work)
	if e == nil {
		return work(ctx)
	}
	if s.record.Required() {
		known, err := s.tokenKnown(ctx, token)
		if err == nil && known {
			err = s.record.Ask(ctx, *e)
		}
		if err != nil {
			return nil, err
		}
	}

	v, err := work(ctx)
	setOutcome(e, enrolOutcome, v, err)
	if err != nil {
		ok, dropped := s.record.newcomers.Take(1, time.Now())
		if !ok {
			return v, err
		}
		if dropped > 0 {
			e.Message = fmt.Sprintf("%d earlier rejected join or login requests omitted; %s", dropped, e.Message)
		}
	}

	s.record.Record(*e)
	return v, err
}

// recordAnonymous logs and records the rejection of an anonymous caller. All such records share one
// rate limit.
func (s *Server) recordAnonymous(logMessage string, e audit.Event) {
	s.recordWithin(&s.record.newcomers, logMessage, e)
}

// recordWithin logs and records a rejected join or login request, unless the bucket is full.
func (s *Server) recordWithin(bucket *limit.Bucket, logMessage string, e audit.Event) {
	ok, dropped := bucket.Take(1, time.Now())
	if !ok {
		return
	}
	s.log.Warn(logMessage, "by", e.Actor, "from", e.Source, "error", e.Message)
	if !s.hasAuditLog() {
		return
	}
	if dropped > 0 {
		e.Message = fmt.Sprintf("%d earlier rejected join or login requests omitted; %s", dropped, e.Message)
	}
	s.record.Record(e)
}

// tokenKnown reports whether the cluster has a record of the token.
func (s *Server) tokenKnown(ctx context.Context, id string) (bool, error) {
	path := applier.TokenPath(id)
	if s.node.Image().Get(path) != nil {
		return true, nil
	}
	img, _, err := s.image(ctx, access.Actor{}, cluster.ReadOptions{}) // the token may be newer than this node's state
	return err == nil && img.Get(path) != nil, err
}

// recordUnreadable records a call whose arguments cannot be decoded.
func (s *Server) recordUnreadable(by access.Actor, method string) {
	if c := Calls[method]; c != nil && !c.OnlyReads() {
		s.recordRefusal(by, "call", method, store.Errorf(store.CodeInvalid, ""))
	}
}

// Refused records a rejected connection from a caller whose certificate this cluster issued.
func (s *Server) Refused(by access.Actor, protocol string, err error) {
	if by.Role.Mirrors() { // its token yields any number of certificates, so suppress repeats per token
		by.Serial = ""
	}
	s.recordRefusal(by, "connect", protocol, err)
}

// recordRefusal records a rejected connection or read. It suppresses repeated records, because a
// caller could otherwise fill the disk or push other records out of the log at no cost.
func (s *Server) recordRefusal(by access.Actor, eventType, target string, err error) {
	if !s.hasAuditLog() {
		return
	}

	first, skipped := s.record.refusals.First(by.String()+" "+by.Serial+" "+eventType+" "+target, "")
	if !first {
		return
	}

	refused := wire.ErrorOf(err)
	if refused.Code == store.CodeInternal { // a TLS handshake error, which quotes no document and is safe to log
		refused = store.Errorf(store.CodeDenied, "%v", err)
	}
	e := audit.Event{Actor: by.String(), Serial: by.Serial, Source: by.Source, Type: eventType, Target: target,
		Result: string(refused.Code), Message: messageOf(refused)}
	e.TenantUID = s.eventTenantUID(&e)
	if skipped > 0 {
		e.Message = fmt.Sprintf("%d similar events omitted since the previous audit record; %s", skipped, e.Message)
	}
	s.record.Record(e)
}
