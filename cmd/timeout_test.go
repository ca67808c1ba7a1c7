package cmd

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// slowWorld returns a cluster whose writes take 20 seconds. The write of "stuck" never ends.
func slowWorld() *clitest.World {
	w := clitest.NewWorld()
	w.OnWrite = func(ctx context.Context, req *mutation.Request) (*mutation.Answer, error) {
		done := time.After(20 * time.Second)
		if req.Name == "stuck" {
			done = nil
		}
		select {
		case <-ctx.Done():
			return nil, store.Errorf(store.CodeUnknown, "no response")
		case <-done:
		}
		if req.Name == "taken" {
			return nil, store.Errorf(store.CodeExists, "taken")
		}
		return &mutation.Answer{Outcome: mutation.Created, Name: req.Name, Published: true}, nil
	}
	return w
}

func TestTimeoutOfSeveralNames(t *testing.T) {
	const limited = "cpctl: b: no response\n  to allow more than 30s, increase --timeout\ncpctl: 1 of 3 not attempted before --timeout expired:\n  c\n"
	for _, tt := range []struct {
		name, args, variable string
		took                 time.Duration
		exit                 int
		out, err             string
	}{
		{
			name: "the default restarts, also after an error",
			args: "a taken c",
			took: time.Minute,
			exit: 4,
			out:  "a created\nc created\n",
			err:  "cpctl: taken\n",
		},
		{
			name: "the flag limits the whole command",
			args: "a b c --timeout 30s",
			took: 30 * time.Second,
			exit: 9,
			out:  "a created\n",
			err:  limited,
		},
		{
			name:     "so does the variable",
			args:     "a b c",
			variable: "30s",
			took:     30 * time.Second,
			exit:     9,
			out:      "a created\n",
			err:      limited,
		},
		{
			name: "the first stall ends the command",
			args: "a stuck c",
			took: 50 * time.Second,
			exit: 9,
			out:  "a created\n",
			err:  strings.Replace(limited, "b:", "stuck:", 1),
		},
		{
			name: "one name",
			args: "stuck",
			took: 30 * time.Second,
			exit: 9,
			err:  "cpctl: no response\n  to allow more than 30s, increase --timeout\n",
		},
		{
			name: "a stalled validation attempts nothing",
			args: "-f -",
			took: 70 * time.Second,
			exit: 10,
			err:  "cpctl: 4 of 4 not attempted before --timeout expired:\n  acme/a acme/b acme/stuck acme/d\n",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, began := slowWorld(), time.Now()
				w.Env["CPCTL_TIMEOUT"] = tt.variable
				w.Stdin = "name: a\n---\nname: b\n---\nname: stuck\n---\nname: d\n"
				w.Run(strings.Fields("scope create -t acme "+tt.args)...).Want(t, tt.exit, tt.out, tt.err)
				if took := time.Since(began); took != tt.took {
					t.Errorf("took %s of simulated time, want %s", took, tt.took)
				}
			})
		})
	}
}

func TestTimeoutKeepsOneJSONErrorPerName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := slowWorld().Run("client", "disable", "stuck", "b", "c", "-t", "acme", "-o", "json")
		assert.Equal(t, 9, r.Code, r.Err)
		assert.Equal(t, 3, strings.Count(r.Err, `"error"`), r.Err)
		assert.Equal(t, 2, strings.Count(r.Err, `"unavailable"`), r.Err)
		assert.Contains(t, r.Err, `"c: not attempted`)
	})
}

func TestInterruptNamesTheObjectWhoseOutcomeIsUnknown(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	w := clitest.NewWorld()
	w.Ctx = ctx
	w.OnWrite = func(context.Context, *mutation.Request) (*mutation.Answer, error) {
		cancel()
		return nil, store.Errorf(store.CodeUnknown, "no response")
	}
	r := w.Run("client", "disable", "acme/web", "acme/batch")
	assert.Equal(t, 130, r.Code, r.Err)
	assert.Contains(t, r.Err, "acme/web: no response")
}
