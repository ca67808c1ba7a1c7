package wire

import (
	"errors"

	"github.com/cpctl/cpctl/pkg/store"
)

// Goodbye is the error with which a server rejects a caller altogether. Unlike a TLS alert, it
// carries a reason. The connection must not be used afterward.
type Goodbye struct {
	Err     *store.Error
	Removed bool // the caller is a node that was removed from the cluster
	Unsound bool // the rejection is not about the caller: the server's state has diverged from the majority's
}

// Error returns the reason.
func (g *Goodbye) Error() string { return g.Err.Error() }

// Unwrap returns the reason.
func (g *Goodbye) Unwrap() error { return g.Err }

// Values of Reply.Gone.
const (
	goneRevoked = "revoked"
	goneRemoved = "removed"
	GoneUnsound = "unsound"
)

func (g *Goodbye) reason() string {
	switch {
	case g.Removed:
		return goneRemoved
	case g.Unsound:
		return GoneUnsound
	}
	return goneRevoked
}

// Refusal converts an error to the Err and Gone fields of a [Reply].
func Refusal(err error) (e *store.Error, gone string) {
	if goodbye, ok := errors.AsType[*Goodbye](err); ok {
		gone = goodbye.reason()
	}
	return ErrorOf(err), gone
}

// Failure converts the Err and Gone fields of a [Reply] back to an error.
func Failure(e *store.Error, gone string) error {
	if gone == "" {
		return e
	}
	return &Goodbye{Err: e, Removed: gone == goneRemoved, Unsound: gone == GoneUnsound}
}
