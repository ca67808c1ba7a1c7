// Package backup saves scheduled backups of a running node. Each archive is verified before it gets
// its final name. Old backups are deleted only after a new one has been verified and, if there is a
// copy command, copied. Several nodes and clusters can share one backup directory.
//
// With [Options.OnChange], a node also saves each new state between the scheduled backups, in files with
// their own retention; see latest.go. One goroutine, [Keeper.Run], saves both kinds, so the copy command
// never runs twice at once.
package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/datadir"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/base/loop"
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
	Readable() error                          // returns an error if the state is a replayed one, or has diverged
	CheckState() *store.Error                 // returns an error if the state has diverged
	SinceContact() time.Duration              // time since the last contact with a leader; negative if never
	HasRoomForCopy(dir string, size int) bool // false if the free space in dir is reserved for the Raft log
}

// Options configures a [Keeper].
type Options struct {
	Dir   string
	Every time.Duration
	Keep  int
	Exec  string // optional shell command that copies each backup; the path is $1 or is appended
	Node  Node
	Now   func() time.Time
	Log   *slog.Logger

	// OnChange also saves and copies each new state between the scheduled backups.
	OnChange bool

	// DataDir is the node's --data-dir. A missing Dir is created only if it is backup/ in DataDir,
	// because any other may be on a disk that is not mounted.
	DataDir string

	// EncryptedKey returns the encrypted cluster key to save next to an archive of img, or nil if the
	// node has no unlock file. EncryptedKey itself may be nil.
	EncryptedKey func(img *store.Image) ([]byte, error)
}

// maxAge is how long a node may be without a leader and still save backups. Without this limit, a
// partitioned node would replace newer backups with stale state.
const maxAge = time.Minute

// The first attempt is delayed by minRetry, because a node may not know a leader right after it
// starts. After each failure the delay doubles, up to maxRetry.
const (
	minRetry = 5 * time.Second
	maxRetry = 5 * time.Minute
)

// Keeper saves scheduled backups while its node runs.
type Keeper struct {
	Options
	last  atomic.Int64 // time of the last successful backup, in Unix seconds
	fault atomic.Pointer[string]

	// latest is nil without OnChange.
	latest *latestSaver

	// runHook runs the copy command. Tests replace it, because a process cannot hang in simulated time.
	runHook func(cli.Hook, context.Context) error
}

// New returns a Keeper. It does not access the directory, because the node must start even if that
// disk is missing or hung. [Keeper.Fault] reports such problems later.
func New(o Options) *Keeper {
	if o.Now == nil {
		o.Now = time.Now
	}
	k := &Keeper{Options: o, runHook: cli.Hook.Run}
	if o.OnChange {
		k.latest = newLatestSaver(k)
	}
	return k
}

// findLast looks up the time of the last backup that succeeded before the node restarted.
func (k *Keeper) findLast() {
	if _, err := os.Stat(k.file(unfinished)); err == nil {
		return // the node was stopped before its last backup was done
	}
	if backups := k.listBackups(); len(backups) > 0 && backups[len(backups)-1].Revision > 0 {
		k.last.Store(min(backups[len(backups)-1].modified, k.Now().Unix()))
	}
}

// Last returns the time of the last successful backup, or the zero time if there is none.
func (k *Keeper) Last() time.Time {
	if at := k.last.Load(); at != 0 {
		return time.Unix(at, 0)
	}
	return time.Time{}
}

// CoveredUntil is like [Keeper.Last], but returns the current time while there is nothing to save.
func (k *Keeper) CoveredUntil() time.Time {
	if k.isEmpty() {
		return k.Now()
	}
	return k.Last()
}

// isEmpty reports whether the cluster has never had an object. A backup of that state could be mistaken
// for the latest one of a lost cluster, and would postpone the first useful backup.
func (k *Keeper) isEmpty() bool { return k.Node.Image().Revision() == 0 }

// isCatchingUp reports whether the node is still replaying old states. Unlike a divergence, that is not
// a failure.
func (k *Keeper) isCatchingUp() bool { return k.Node.Readable() != nil && k.Node.CheckState() == nil }

// waitWhile polls a condition until it is false. It returns false if ctx is done first.
func waitWhile(ctx context.Context, condition func() bool) bool {
	for condition() {
		if !loop.Sleep(ctx, time.Second) {
			return false
		}
	}
	return true
}

// Fault returns the error message of the last attempt, or "" if it did not fail.
func (k *Keeper) Fault() string {
	if fault := k.fault.Load(); fault != nil {
		return *fault
	}
	return ""
}

// Run saves a backup whenever one is due, until ctx is done.
func (k *Keeper) Run(ctx context.Context) {
	if filepath.Clean(k.Dir) == filepath.Join(k.DataDir, datadir.BackupDir) {
		_ = os.Mkdir(k.Dir, 0o700) // Save reports it if the directory is still missing
	}
	if !waitWhile(ctx, k.isEmpty) {
		return
	}
	k.findLast()
	if !waitWhile(ctx, k.isCatchingUp) {
		return
	}

	sleep := loop.Sleep
	if k.latest != nil {
		k.latest.pause(minRetry)
		sleep = k.latest.saveChangesFor
	}

	pause := minRetry
	for {
		wait := pause
		if last := k.Last(); !last.IsZero() {
			wait = min(max(k.Every-k.Now().Sub(last), pause), k.Every)
		}
		if !sleep(ctx, wait) {
			return
		}
		if now := k.Now().Unix(); k.last.Load() > now { // the last backup is dated in the future, so the clock was wrong
			k.last.Store(now)
		}

		path, err := k.Save(ctx)
		switch {
		case err == nil:
			k.Log.Info("backup saved", "file", path)
			pause = minRetry
			k.fault.Store(nil)
		case ctx.Err() != nil: // the node is stopping
		default:
			fault := err.Error()
			if !sameCause(fault, k.Fault()) {
				k.Log.Error("backup failed; retrying", "dir", k.Dir, "error", err)
			}
			k.fault.Store(&fault)
			pause = min(2*pause, maxRetry)
		}
	}
}

// httpFailure matches a word that is the status of a failed HTTP request.
var httpFailure = lazy.Regexp(`^\W*[45]\d\d\W*$`)

// sameCause reports whether two errors differ only in words with digits, such as a time, a file's name or a
// request's ID. An HTTP status does count, because it may be all that a command prints about the cause.
func sameCause(a, b string) bool {
	varies := func(word string) bool {
		return strings.ContainsAny(word, "0123456789") && !httpFailure().MatchString(word)
	}
	return slices.Equal(slices.DeleteFunc(strings.Fields(a), varies), slices.DeleteFunc(strings.Fields(b), varies))
}

// Save saves a backup immediately and returns its path.
func (k *Keeper) Save(ctx context.Context) (path string, err error) {
	defer explainFailure(&err)
	d, err := k.writeDraft(k.file(unfinished))
	if err != nil {
		return "", err
	}
	now := k.Now().UTC()
	path = k.file(fmt.Sprintf("-%s-r%d.tgz", now.Format(stampTime), d.revision))
	files, err := d.moveTo(path)
	if err != nil {
		return "", err
	}

	// The backup counts as successful only if the copy command succeeds.
	if k.Exec != "" {
		if err := k.copy(ctx, path, files); err != nil {
			return "", err
		}
	}
	k.last.Store(now.Unix())

	if err := k.prune(path); err != nil {
		k.Log.Warn("cannot delete old backups", "dir", k.Dir, "error", err)
	}
	return path, nil
}

// explainFailure turns a panic into an error, because a failed backup must not crash the node, and adds
// a remedy if it knows one. It must be deferred.
func explainFailure(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("this is a bug in cpctl: %v\n%s", cause, debug.Stack())
	}
	*err = explainSandbox(*err)
}

// explainSandbox adds the remedy to an error that the systemd unit's sandbox may have caused. It
// looks at the text, because the error may be the output of the copy command.
func explainSandbox(err error) error {
	if err == nil {
		return nil
	}
	text := strings.ToLower(err.Error())
	if !strings.Contains(text, "read-only file system") && !strings.Contains(text, "permission denied") {
		return err
	}
	return fmt.Errorf("%w; with systemd, the destination must be outside /home, writable by the node's user, and listed in ReadWritePaths= (systemctl edit cpctl)", err)
}

// copy runs the copy command for each of the files of the backup at path. If the command fails, the
// backup is renamed so that it does not count. Every failure uses the same new name and overwrites the
// previous backup. Repeated failures therefore neither push out old backups nor fill the directory.
func (k *Keeper) copy(ctx context.Context, path string, files []string) error {
	mark := k.file(unfinished) // lets the next start detect that the copy was interrupted
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		return err
	}

	warn := func(message string) { k.Log.Warn(message) }
	timeout := max(k.Every, maxAge)
	if s := k.latest; s != nil && s.successes > 0 && s.backoff == 0 && k.Fault() == "" {
		// Changes wait for this copy, and the last one of about this size took less. A retry gets the full time.
		timeout = min(timeout, 2*latestCopyTimeout)
	}
	for _, file := range files {
		if err := k.run(ctx, file, timeout, warn); err != nil {
			return errors.Join(err, moveBackup(path, k.file(notCopied)), remove(mark))
		}
	}
	return errors.Join(removeBackup(k.file(notCopied)), remove(mark))
}
