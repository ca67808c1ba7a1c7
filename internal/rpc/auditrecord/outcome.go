package auditrecord

import (
	"strings"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// SetOutcome adds the result of a call to its event. If the call succeeded, describe adds the details.
func SetOutcome[R any](e *audit.Event, describe func(*audit.Event, R), reply R, err error) {
	if err != nil {
		refused := wire.ErrorOf(err)
		e.Result, e.Message = string(refused.Code), messageOf(refused)
		return
	}
	e.Result = audit.OK
	describe(e, reply)
}

func EnrolOutcome(e *audit.Event, v *cluster.Enrolment) {
	if v == nil {
		return
	}
	if id, err := (pki.Credentials{CertPEM: v.CertPEM}).Identity(); err == nil {
		e.Message = "certificate " + id.Serial
		e.Target = id.String()
		if id.Role == access.Node {
			e.Target = "node/" + id.Name
		}
	}
}

// messageOf returns the text of an error for the audit log. CodeInvalid and CodeInternal errors may
// quote the caller's document, so only their field paths are logged.
func messageOf(e *store.Error) string {
	switch e.Code {
	case store.CodeInvalid, store.CodeInternal:
		paths := make([]string, len(e.Fields))
		for i, f := range e.Fields {
			paths[i] = f.Path
		}
		return strings.Join(paths, ", ")
	}

	return e.Message
}

// stageOf returns a label for how far an unfinished request has progressed, or "" if the outcome is
// final. The label is used to log each step only once while the caller retries.
func stageOf(e *audit.Event, reply any) string {
	if r, ok := reply.(*cluster.Rekeyed); ok && e.Result == audit.OK && !r.Done {
		return r.Phase
	}
	if e.Result == string(store.CodeUnavailable) {
		return e.Result
	}
	return ""
}
