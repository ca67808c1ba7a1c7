package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	followLook = 5 * time.Second  // between two looks at the keys, without the files of a node or after an error
	followExec = 15 * time.Minute // after which the command for new keys has failed
)

// keyFiles are exported keys that are kept current.
type keyFiles interface {
	// update exports what has changed, and reports whether a file is another one now.
	update(ctx context.Context, changed keyChanges) (fresh bool, err error)

	// ends reports whether an error of update is one to give up with, and keeps says what the files
	// have in the meantime.
	ends(err error) bool
	keeps() string

	// tenant is the owner of the keys; "" for all tenants.
	tenant() string
}

// keyChanges are the owners whose keys may have changed.
type keyChanges struct {
	owners []string
	all    bool
}

// keyFollower keeps files at the keys that sign.
type keyFollower struct {
	env     *cli.Env
	files   keyFiles
	command string // of the shell, after new keys; "": none

	begun   bool            // the files were right once
	due     bool            // the command does not know of all changes
	running chan error      // gets the result of the command; nil if it does not run
	ended   context.Context // when it does not run any more
	failed  error           // of the last run
	fault   string          // that was shown
}

// run follows the keys until ctx ends. A cluster that does not answer for a while is waited
// for: the files have the last keys in the meantime.
func (f *keyFollower) run(ctx context.Context) error {
	if f.env.Flags.TimeoutGiven {
		var cancel context.CancelFunc
		ctx, cancel = f.env.WithTimeout(ctx)
		defer cancel()
	}

	defer func() {
		if f.running != nil { // the command ends with ctx, too
			<-f.running
		}
	}()
	watch := newKeyWatch(f.env, f.files.tenant())
	changed := keyChanges{all: true}
	for {
		fresh, err := f.files.update(ctx, changed)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil && f.files.ends(err) {
			return err
		}
		if err == nil && !f.begun {
			f.begun, fresh = true, true // a process before this one may have ended before it told the command
		}
		f.due = f.due || fresh
		f.tell(ctx)

		err = errors.Join(err, f.failed)
		f.show(err)

		until := ctx
		if f.running != nil {
			until = f.ended
		}
		changed = watch.wait(until, err != nil)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// show notes an error, once while it lasts.
func (f *keyFollower) show(err error) {
	fault := ""
	if err != nil {
		fault = err.Error()
	}
	if fault != "" && fault != f.fault {
		f.env.Note("%s: %v", f.files.keeps(), err)
	}
	f.fault = fault
}

// passingError is a temporary error: the work is tried again.
type passingError struct{ error }

func (e passingError) Unwrap() error { return e.error }

// passes reports whether an error may be temporary.
func passes(err error) bool {
	var passing passingError
	return errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknown) || errors.Is(err, context.DeadlineExceeded) || errors.As(err, &passing)
}

// tell takes the result of the command if it has ended, and runs it if there are new keys. A slow
// command does not delay the keys of others.
func (f *keyFollower) tell(ctx context.Context) {
	if f.running != nil {
		select {
		case err := <-f.running:
			f.running, f.failed = nil, nil
			if err != nil {
				f.due = true // again after a while
				f.failed = fmt.Errorf("the command for new keys has failed: %w", err)
				f.report(ctx)
				return
			}
		default:
			return
		}
	}
	if !f.due || f.command == "" {
		return
	}

	f.due = false
	result := make(chan error, 1)
	ended, end := context.WithCancel(ctx)
	f.running, f.ended = result, ended
	go func() {
		defer end()
		result <- f.execute(ctx)
	}()
}

// execute runs the command.
func (f *keyFollower) execute(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, followExec)
	defer cancel()
	command := cli.Shell(ctx, f.command)
	command.Stdout, command.Stderr = f.env.Err, f.env.Err
	return command.Run()
}

// report has the status of the node say that the command fails. The next look at the keys says if
// the node does not answer.
func (f *keyFollower) report(ctx context.Context) {
	owner := cmp.Or(f.files.tenant(), store.GlobalOwner) // the status does not name the tenant
	_ = f.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		_, err := c.Get(ctx, cluster.GetRequest{Kind: "keyset", Tenant: owner, ExecFails: true})
		return err
	})
}

// keyFile is the file of "key export --out --follow".
type keyFile struct {
	env     *cli.Env
	to      cli.PrivateOut
	owner   string
	alg     string // "": the tenant's default
	written string // kid in the file
}

func (f *keyFile) tenant() string      { return f.owner }
func (f *keyFile) ends(err error) bool { return f.written == "" || !passes(err) }
func (f *keyFile) keeps() string       { return fmt.Sprintf("%s still has key %s", f.to.Path, f.written) }

// update exports the active key if the file has another one.
func (f *keyFile) update(ctx context.Context, _ keyChanges) (fresh bool, err error) {
	err = f.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
		kid, err := activeKey(ctx, c, f.owner, f.alg)
		if err != nil || kid == f.written {
			return err
		}
		if err := exportToFile(ctx, f.env, c, cluster.ExportRequest{Tenant: f.owner, KID: kid}, f.to); err != nil {
			return err
		}
		f.written, fresh = kid, true
		return nil
	})
	return fresh, err
}

// exportToFile exports a key if it can be written.
func exportToFile(ctx context.Context, e *cli.Env, c cli.Cluster, args cluster.ExportRequest, to cli.PrivateOut) error {
	if err := to.BeginFile(); err != nil {
		return err
	}
	defer to.Discard()
	return exportKey(ctx, e, c, args, &to)
}

// sleep waits, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// add returns the changes together.
func (c keyChanges) add(more keyChanges) keyChanges {
	owners := slices.Concat(c.owners, more.owners)
	slices.Sort(owners)
	return keyChanges{slices.Compact(owners), c.all || more.all}
}
