package cmd

import (
	"context"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// brokenPipe is a writer that fails like a pipe with no reader.
var brokenPipe = failing{&os.PathError{Op: "write", Path: "/dev/stdout", Err: syscall.EPIPE}}

func TestBrokenPipeIsAnErrorIfOutputMustBeComplete(t *testing.T) {
	withSecret := func(_ context.Context, req *mutation.Request) (*mutation.Answer, error) {
		return &mutation.Answer{
			Outcome: mutation.Created, Name: "client/acme/" + req.Name, Secret: "cps_secret", Published: true,
		}, nil
	}
	for _, tt := range []struct {
		args, err string
		write     func(context.Context, *mutation.Request) (*mutation.Answer, error)
	}{
		{args: "snapshot save -", err: "the archive was not written completely"},
		{
			args: "tenant create initech",
			err:  "tenant/initech: the command succeeded, but its result could not be printed",
		},
		{args: "tenant get acme -o json", err: "broken pipe"},
		{args: "cluster status -o yaml", err: "broken pipe"},
		{
			args:  "client create s1 -t acme",
			err:   "client/acme/s1 created, but its secret could not be written and is lost",
			write: withSecret,
		},
		{
			args:  "client create s1 -t acme --secret-out -",
			err:   "client/acme/s1 created, but its secret could not be written and is lost",
			write: withSecret,
		},
	} {
		t.Run(tt.args, func(t *testing.T) {
			w := clitest.NewWorld()
			w.Out = brokenPipe
			w.Fake.OnWrite = tt.write
			w.Fake.Archive = clitest.EmptyArchive(t)
			w.StatusAnswer = new(cluster.Status)
			r := w.Run(strings.Fields(tt.args)...)
			assert.Equal(t, 1, r.Code, r.Err)
			assert.Contains(t, r.Err, tt.err)
			assert.Contains(t, r.Err, "broken pipe")
		})
	}
}

func TestBrokenPipeDoesNotHideOtherErrors(t *testing.T) {
	damaged := &cluster.CheckReport{Nodes: []cluster.NodeCheck{{
		Name: "n1", Voter: true, Checked: true,
		Faults: []cluster.Fault{{Path: "tenants/acme/tenant.json", Problem: "differs"}},
	}}}
	for _, tt := range []struct {
		args string
		want int
	}{
		{"tenant get nobody", 3},
		{"tenant get acme nobody", 3},
		{"cluster check", 11},
		{"cluster check -o json", 11},
	} {
		w := clitest.NewWorld()
		w.Out, w.Fake.CheckReport = brokenPipe, damaged
		if r := w.Run(strings.Fields(tt.args)...); r.Code != tt.want {
			t.Errorf("%s: exit %d, stderr %q; want exit %d", tt.args, r.Code, r.Err, tt.want)
		}
	}
	w := clitest.NewWorld()
	w.Out, w.Fail = brokenPipe, store.Errorf(store.CodeUnavailable, "no leader")
	w.Run("tenant", "list").Want(t, 10, "", "cpctl: no leader\n")
}

// A dry run changes nothing, so losing its text output is harmless.
func TestBrokenPipeIsIgnoredForADryRun(t *testing.T) {
	w := clitest.NewWorld()
	w.Out = brokenPipe
	w.Fake.OnWrite = func(_ context.Context, req *mutation.Request) (*mutation.Answer, error) {
		return &mutation.Answer{Outcome: mutation.Created, Name: "tenant/" + req.Name, DryRun: req.DryRun}, nil
	}
	w.Run("tenant", "create", "initech", "--dry-run").Want(t, 0, "", "")
	r := w.Run("tenant", "create", "initech", "--dry-run", "-o", "json")
	assert.Equal(t, 1, r.Code, "with JSON: %s", r.Err)
	assert.NotContains(t, r.Err, "succeeded", "a dry run does nothing")
}

func TestNothingIsCreatedIfStdoutIsClosed(t *testing.T) {
	for _, args := range []string{
		"snapshot save -",
		"token create --role reader --name eve",
		"client create s1 -t acme --secret-out -",
	} {
		w := clitest.NewWorld()
		lost := func(e *cli.Env) { e.OutLost = func() string { return "stdout is closed" } }
		w.With(lost, strings.Fields(args)...).Want(t, 2, "", "cpctl: stdout is closed; nothing was done\n")
		if len(w.Requests)+len(w.Tokens) != 0 {
			t.Errorf("%s: a write was sent to the cluster", args)
		}
	}
}

// A closed pipe is detected before anything is written to it.
func TestClosedPipeIsDetectedBeforeWriting(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	fd := int(w.Fd())
	if cli.ReaderGone(fd) {
		t.Error("the reader is there")
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if !cli.ReaderGone(fd) {
		t.Error("the closed pipe was not detected")
	}
	if _, err := w.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("a write gives %v, want a broken pipe", err)
	}
}

// Linux reports a closed socket in the way that macOS reports a closed pipe.
func TestClosedSocketIsDetectedBeforeWriting(t *testing.T) {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(pair[0])
	before := cli.ReaderGone(pair[0])
	syscall.Close(pair[1])
	if after := cli.ReaderGone(pair[0]); before || !after {
		t.Errorf("ReaderGone = %t with a reader and %t without one, want false and true", before, after)
	}
}
