// Package backup saves the state of a running node at intervals. Each archive is read back
// before it gets its name, and old ones go only after a good new one that was copied, if there is a
// command for that. Several nodes and clusters may save into one folder.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/pkg/disk"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// Node is the node whose state is saved.
type Node interface {
	Name() string
	ClusterID() string
	Image() *store.Image
	WriteArchive(io.Writer, *store.Image) (snapshot.Manifest, error)
	Leads() bool
	SinceContact() time.Duration                 // since it heard of a leader; negative: never
	Space(dir string) (spare bool, total uint64) // spare: files there do not take the room of raft's log
}

// Options say where backups go, and how many are kept.
type Options struct {
	Dir   string
	Every time.Duration
	Keep  int
	Exec  string // a command of the shell that gets each file where $1 stands, or at its end; "": none
	Node  Node
	Now   func() time.Time
	Log   *slog.Logger
}

// maxAge is how old a state may be that is saved: a node that is cut off would put old
// states in the place of newer ones.
const maxAge = time.Minute

// The first attempt comes after minRetry, when a node may know no leader yet. After one that
// failed the pauses grow up to maxRetry.
const (
	minRetry = 5 * time.Second
	maxRetry = 5 * time.Minute
)

// Keeper makes backups while its node runs.
type Keeper struct {
	Options
	last  atomic.Int64 // seconds since 1970
	fault atomic.Pointer[string]
}

// New returns a keeper. It does not look at the directory, whose disk may be missing or hang: the
// node runs anyway, and the keeper has a fault until there is a backup.
func New(o Options) *Keeper {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Keeper{Options: o}
}

// findLast finds out when the last good backup was made, before a restart.
func (k *Keeper) findLast() {
	if _, err := os.Stat(k.file(unfinished)); err == nil {
		return // the node was stopped before its last backup was done
	}
	if made := k.made(); len(made) > 0 {
		k.last.Store(min(made[len(made)-1].modified, k.Now().Unix()))
	}
}

// Last returns when the last good backup was made, the zero time if there is none.
func (k *Keeper) Last() time.Time {
	if at := k.last.Load(); at != 0 {
		return time.Unix(at, 0)
	}
	return time.Time{}
}

// Fault returns why the last attempt failed, "" if it did not.
func (k *Keeper) Fault() string {
	if fault := k.fault.Load(); fault != nil {
		return *fault
	}
	return ""
}

// Run makes a backup whenever one is due, until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	k.findLast()
	pause := minRetry
	for {
		wait := pause
		if last := k.Last(); !last.IsZero() {
			wait = min(max(k.Every-k.Now().Sub(last), pause), k.Every)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		if now := k.Now().Unix(); k.last.Load() > now { // the clock was ahead when the last one was made
			k.last.Store(now)
		}

		path, err := k.Save(ctx)
		switch {
		case err == nil:
			k.Log.Info("backup is made", "file", path)
			pause = minRetry
			k.fault.Store(nil)
		case ctx.Err() != nil: // the node stops
		default:
			if fault := err.Error(); fault != k.Fault() { // one that lasts is logged once
				k.Log.Error("no backup was made; the node tries again", "dir", k.Dir, "error", err)
				k.fault.Store(&fault)
			}
			pause = min(2*pause, maxRetry)
		}
	}
}

// Save makes a backup now, and returns its file.
func (k *Keeper) Save(ctx context.Context) (path string, err error) {
	defer func() {
		if cause := recover(); cause != nil { // the node is worth more than a backup
			err = fmt.Errorf("this is a fault of cpctl: %v\n%s", cause, debug.Stack())
		}
	}()

	// 1. The state is that of the cluster.
	if age := k.Node.SinceContact(); !k.Node.Leads() && (age < 0 || age > maxAge) {
		return "", errors.New("the node has not heard of a leader for a minute, so its state may be old")
	}

	if _, err := os.Stat(k.Dir); errors.Is(err, fs.ErrNotExist) {
		return "", errors.New("the directory does not exist: make it, or mount its disk")
	}

	// 2. The archive, read back before it gets its name.
	img := k.Node.Image()
	scratch := k.file(unfinished)
	if err := k.write(scratch, img); err != nil {
		return "", errors.Join(err, remove(scratch))
	}
	if _, err := snapshot.Verify(scratch); err != nil {
		return "", errors.Join(fmt.Errorf("the archive cannot be read back: %w", err), remove(scratch))
	}
	now := k.Now().UTC()
	path = k.file(fmt.Sprintf("-%s-r%d.tgz", now.Format("20060102T150405Z"), img.Revision()))
	if err := disk.Move(disk.Real{}, scratch, path); err != nil {
		return "", errors.Join(err, remove(scratch))
	}

	// 3. Its copy in another place, without which it does not count.
	if k.Exec != "" {
		if err := k.copy(ctx, path); err != nil {
			return "", err
		}
	}
	k.last.Store(now.Unix())

	// 4. Old ones go.
	if err := k.prune(path); err != nil {
		k.Log.Warn("old backups stay", "dir", k.Dir, "error", err)
	}
	return path, nil
}

// copy has the command take a file to another place. If that fails the file stays under a name
// that does not count as a backup, in the place of the last such file: however long the command
// fails, no old backup goes and the directory does not fill up.
func (k *Keeper) copy(ctx context.Context, path string) error {
	mark := k.file(unfinished) // for the next start, if the node ends before the command does
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		return err
	}

	failed := k.run(ctx, path)
	if failed == nil {
		return errors.Join(remove(k.file(notCopied)), remove(mark))
	}
	return errors.Join(failed, disk.Move(disk.Real{}, path, k.file(notCopied)), remove(mark))
}

func (k *Keeper) write(path string, img *store.Image) error {
	if err := remove(path); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = k.Node.WriteArchive(spareWriter{f, k}, img)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// spareWriter writes to a file as long as that takes nothing of the room that raft's log needs.
type spareWriter struct {
	file *os.File
	k    *Keeper
}

func (w spareWriter) Write(b []byte) (int, error) {
	if spare, _ := w.k.Node.Space(w.k.Dir); !spare {
		return 0, errors.New("the disk has no room but what the log of the node needs")
	}
	return w.file.Write(b)
}

func remove(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
