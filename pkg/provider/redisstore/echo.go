package redisstore

import (
	"context"
	"strings"

	"github.com/redis/go-redis/v9"
)

// echoedArguments begins the part of an error in which Redis quotes the arguments of an unknown command. If AUTH
// is disabled, those include the password.
const echoedArguments = ", with args beginning with"

// serverError is a shortened [redis.Error].
type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

// withoutEcho is a hook that removes that part from errors.
type withoutEcho struct{}

func (withoutEcho) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if err == nil || cmd.Name() == "hello" { // go-redis falls back to AUTH only after the server's own error
			return err
		}
		if text, _, echoed := strings.Cut(err.Error(), echoedArguments); echoed {
			return serverError(text)
		}
		return err
	}
}

func (withoutEcho) DialHook(next redis.DialHook) redis.DialHook { return next }

func (withoutEcho) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}
