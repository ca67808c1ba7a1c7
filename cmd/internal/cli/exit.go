package cli

import (
	"context"
	"errors"

	"github.com/cpctl/cpctl/pkg/store"
)

// CodeUsage is the code of errors in the command line itself.
const CodeUsage store.Code = "usage"

const exitInterrupted = 130

// ExitCodes has the exit code for each class of error. Scripts rely on it, and the
// manual is generated from it.
var ExitCodes = []struct {
	code    store.Code // of error.code; empty: not an error of the cluster
	Exit    int
	Meaning string
}{
	{"", 0, "done, or nothing to do"},
	{store.CodeInternal, 1, "any other failure"},
	{CodeUsage, 2, "usage or invalid input; nothing was changed"},
	{store.CodeInvalid, 2, ""},
	{store.CodeNotFound, 3, "not found"},
	{store.CodeExists, 4, "already exists"},
	{store.CodeConflict, 5, "conflict: changed since the revision given"},
	{store.CodeRequestReused, 6, "request id already used for another change, or too old to be known"},
	{store.CodeDenied, 7, "denied: no or bad credentials, not allowed"},
	{store.CodeRefused, 8, "refused by a safety rule; the message says which, and how to override"},
	{store.CodeUnknown, 9, "outcome unknown: sent, no answer; retry with the same --request-id"},
	{store.CodeUnavailable, 10, "unavailable: no leader, cannot connect; retry"},
	{store.CodeIntegrity, 11, "integrity: checksum, digest or decryption failed"},
	{store.CodeNewer, 12, "an entry, archive or directory of a newer version or level"},
	{"", 13, "the log cannot be written (cpctl node)"},
	{"", 20, "differences or findings"},
	{"", exitInterrupted, "interrupted"},
}

// exitError ends the process with an exit code that belongs to no class of error. A nil
// err prints nothing.
type exitError struct {
	code int
	err  error
}

// Exit returns an error that ends the process with a code. A nil err prints nothing.
func Exit(code int, err error) error { return &exitError{code, err} }

func (e *exitError) Error() string {
	if e.err == nil {
		return ""
	}
	return e.err.Error()
}

func (e *exitError) Unwrap() error { return e.err }

// ExitCode returns the exit code for an error.
func ExitCode(err error) int {
	if err == nil {
		return 0
	}

	var own *exitError
	if errors.As(err, &own) {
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

// CodeOf returns the class of an error; unknown errors are internal.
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

// Usagef returns an error in the command line: exit code 2, and nothing was changed.
func Usagef(format string, args ...any) *store.Error {
	return store.Errorf(CodeUsage, format, args...)
}

// ExitDifferent is the exit code of diff --exit-code when something differs.
const ExitDifferent = 20
