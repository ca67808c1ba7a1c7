package wire

import (
	"errors"
	"net"
	"strings"

	"github.com/cpctl/cpctl/internal/errtext"
)

// NoAnswer is the reason for a server that accepts a call and does not answer.
const NoAnswer = "gives no answer"

// IsUnknownMethod reports whether a call failed because the server does not have the method, which
// means that it runs an earlier version.
func IsUnknownMethod(err error, method string) bool {
	return err != nil && errtext.IsUnknownMethod(err.Error(), method)
}

// Reason returns a short text for an error, for lists of servers.
func Reason(err error) string {
	var op *net.OpError
	if errors.As(err, &op) {
		if op.Op == "remote error" {
			return "refuses our certificate"
		}
		parts := strings.Split(op.Err.Error(), ": ")
		return parts[len(parts)-1] // "connection refused", "no such file or directory"
	}

	switch {
	case errors.Is(err, ErrSilent), errors.Is(err, ErrBroken) && TimeIsOver(err):
		return NoAnswer
	case errors.Is(err, ErrBroken):
		return "the connection broke"
	}

	return err.Error()
}
