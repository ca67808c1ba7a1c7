package raftlog

import (
	"errors"
	"runtime/debug"

	"github.com/cpctl/cpctl/pkg/store"
)

// recoverPanic converts a bbolt panic caused by a corrupt file into an error. It also catches
// reads of mapped memory past the end of the file, which would otherwise crash the program.
// Use it as: defer recoverPanic(&err, path)().
func recoverPanic(err *error, path string) func() {
	before := debug.SetPanicOnFault(true)
	return func() {
		debug.SetPanicOnFault(before)
		if cause := recover(); cause != nil {
			*err = &panicError{damageError(path, "%v", cause)}
		}
	}
}

// panicError reports corruption that made bbolt panic. After such a panic the database is not
// closed, because bbolt may still hold its locks.
type panicError struct{ cause *store.Error }

func (b *panicError) Error() string { return b.cause.Error() }
func (b *panicError) Unwrap() error { return b.cause }

func isPanic(err error) bool {
	var b *panicError
	return errors.As(err, &b)
}
