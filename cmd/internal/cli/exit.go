package cli

import (
	"context"
	"errors"

	"github.com/cpctl/cpctl/cmd/internal/cli/console"
	"github.com/cpctl/cpctl/pkg/store"
)

const exitInterrupted = 130

// ExitCodes has the exit code for each class of error. Scripts rely on it, and the
// manual is generated from it.
var ExitCodes = []struct {
	code    store.Code // value of error.code; empty if the exit code has no error code
	Exit    int
	Meaning string
}{
	{"", 0, "success, or nothing to do"},
	{store.CodeInternal, 1, "any other failure"},
	{console.CodeUsage, 2, "invalid usage or input; nothing was changed, but a command given several names may have changed the valid ones"},
	{store.CodeInvalid, 2, ""},
	{store.CodeNotFound, 3, "not found"},
	{store.CodeExists, 4, "already exists"},
	{store.CodeConflict, 5, "conflict: the object was modified since the expected revision"},
	{store.CodeRequestReused, 6, "the request ID was already used for a different change, or has expired"},
	{store.CodeDenied, 7, "denied: missing or invalid credentials, or insufficient permissions"},
	{store.CodeRefused, 8, "rejected by a safety rule; the message names the rule and how to override it"},
	{store.CodeUnknown, 9, "outcome unknown: the request was sent but got no response; retry with the same --request-id"},
	{store.CodeUnavailable, 10, "unavailable: no leader or no connection; retry (after --wait or --wait-all, the change may have been made, so use the same --request-id)"},
	{store.CodeIntegrity, 11, "integrity: checksum, digest or decryption failed"},
	{store.CodeNewer, 12, "a log entry, archive or data directory requires a newer version or cluster level"},
	{"", 13, "the Raft log cannot be written (cpctl node)"},
	{"", 20, "there are differences or lint findings"},
	{"", exitInterrupted, "interrupted"},
}

// exitError carries an exit code that is not derived from an error code. If err is nil, nothing is
// printed.
type exitError struct {
	code int
	err  error
}

// Exit returns an error that makes the process exit with code. If err is nil, nothing is printed.
func Exit(code int, err error) error { return &exitError{code, err} }

func (e *exitError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func (e *exitError) Unwrap() error { return e.err }

// HasOwnExitCode reports whether err comes from [Exit].
func HasOwnExitCode(err error) bool {
	_, ok := errors.AsType[*exitError](err)
	return ok
}

// ExitCode returns the exit code for an error.
func ExitCode(err error) int {
	if err == nil {
		return 0
	}

	if own, ok := errors.AsType[*exitError](err); ok {
		return own.code
	}

	class := CodeOf(err)
	for _, e := range ExitCodes {
		if e.code == class && e.code != "" {
			return e.Exit
		}
	}

	return 1
}

// CodeOf returns the error code of err. Unrecognized errors have [store.CodeInternal].
func CodeOf(err error) store.Code {
	var typed *store.Error
	switch {
	case errors.As(err, &typed):
		return typed.Code
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return store.CodeUnavailable
	}
	return store.CodeInternal
}

// Usagef returns a usage error. Such an error has exit code 2, which guarantees that the object
// in question was not changed.
func Usagef(format string, args ...any) *store.Error {
	return store.Errorf(console.CodeUsage, format, args...)
}

// ExitDifferent is the exit code of diff --exit-code when something differs.
const ExitDifferent = 20
