package stall

import "context"

type waitingKey struct{}

// WithWaiting returns a context whose operations call waiting if a server delays them noticeably. It is for
// operations that have no options in which to pass that function.
func WithWaiting(ctx context.Context, waiting func(server, why string)) context.Context {
	return context.WithValue(ctx, waitingKey{}, waiting)
}

// Waiting returns the function that was passed to [WithWaiting], or nil.
func Waiting(ctx context.Context) func(server, why string) {
	waiting, _ := ctx.Value(waitingKey{}).(func(server, why string))
	return waiting
}
