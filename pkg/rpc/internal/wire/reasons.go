package wire

import (
	"errors"
	"net"
	"strings"
)

// NoAnswer is the reason for a server that accepts a call and does not answer.
const NoAnswer = "gives no answer"

// TooLittleSpace begins the list of the full disks that keep a cluster without a leader.
const TooLittleSpace = "there is too little disk space"

// UnknownMethod precedes the method's name in the error of a server that does not have it. The
// text is that of net/rpc, whose protocol has no error codes.
const UnknownMethod = "rpc: can't find method "

// IsUnknownMethod reports whether a call failed because the server does not have the method, which
// means that it runs an earlier version.
func IsUnknownMethod(err error, method string) bool {
	return err != nil && strings.Contains(err.Error(), UnknownMethod+method)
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
