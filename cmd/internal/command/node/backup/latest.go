package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/offlinesource"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/base/loop"
)

const (
	// changePoll is the delay between checks for a new revision.
	changePoll = time.Second / 4

	// The pause after an attempt is pauseFactor times as long as saving took, so that a large state is saved
	// less often. It also doubles with each failure, but always stays between minPause and maxPause.
	pauseFactor = 9
	minPause    = 5 * time.Second
	maxPause    = time.Minute

	// latestCopyTimeout limits the copy command, because a scheduled backup waits for it.
	latestCopyTimeout = time.Minute
)

// latestStamp matches the end of the name of a [latestSaver]'s archive: the start time and the slot.
var latestStamp = lazy.Regexp(`^-\d{8}T\d{6}Z-[ab]\.tgz$`)

// latestSaver saves each new state as latest-CLUSTER-NODE-START-SLOT.tgz, and copies it.
//
// The slots a and b take turns, and the turn passes only after a successful copy. Whatever a failed copy does to
// one slot, the other still has the last archive that was copied successfully, with its key file. START is when
// the node started, so a node whose disk was reverted does not overwrite the copies of the changes that it has lost.
//
// Its failures do not count in [Keeper.Fault], and its successes do not count in [Keeper.Last]. It runs only
// between the scheduled backups, so changes wait while the copy of one of those hangs; see [Keeper.copy].
type latestSaver struct {
	keeper  *Keeper
	started time.Time

	// saved is the last revision that was saved and copied. [Keeper.UnsavedFor] also updates it.
	saved atomic.Pointer[checkpoint]

	failing atomic.Bool // the last attempt failed

	// Only [Keeper.Run] uses these.
	notBefore time.Time     // the end of the current pause
	backoff   time.Duration // grows while attempts fail, and is 0 otherwise
	successes int
	lastFault string // the error of the last failed attempt
}

// checkpoint is a revision, and the last time at which the node is known to have had no later one.
type checkpoint struct {
	revision uint64
	at       time.Time
}

func newLatestSaver(k *Keeper) *latestSaver {
	s := &latestSaver{keeper: k, started: k.Now()}
	s.saved.Store(&checkpoint{at: time.Now()})
	return s
}

// UnsavedFor returns how long the oldest change has waited to be saved and copied, or 0 if none is waiting.
// It counts from the last check that found no change. It requires [Options.OnChange].
func (k *Keeper) UnsavedFor() time.Duration {
	if since, waiting := k.latest.checkForChange(); waiting {
		return time.Since(since)
	}
	return 0
}

// Failing reports whether the last attempt to save and copy a scheduled backup, or the latest changes, failed.
func (k *Keeper) Failing() bool {
	return k.Fault() != "" || (k.latest != nil && k.latest.failing.Load())
}

// checkForChange reports whether the node has a change that is not saved, and since when it may have had it.
// If it has none, the checkpoint moves to the current time.
func (s *latestSaver) checkForChange() (since time.Time, waiting bool) {
	saved, now := s.saved.Load(), time.Now()
	if s.keeper.Node.Image().Revision() != saved.revision {
		return saved.at, true
	}
	s.saved.CompareAndSwap(saved, &checkpoint{saved.revision, now})
	return time.Time{}, false
}

func (s *latestSaver) pause(d time.Duration) { s.notBefore = time.Now().Add(d) }

// saveChangesFor is like [loop.Sleep], but saves changes meanwhile. It finishes an attempt that has begun, so
// it may return late.
func (s *latestSaver) saveChangesFor(ctx context.Context, d time.Duration) bool {
	end := time.Now().Add(d)
	for loop.Sleep(ctx, changePoll) {
		if !time.Now().Before(end) {
			return true
		}
		if _, waiting := s.checkForChange(); waiting && !time.Now().Before(s.notBefore) {
			s.attempt(ctx)
		}
	}
	return false
}

// attempt saves and copies the current state, and begins the next pause. Above the debug level, it logs only
// the first success, each new cause of a failure, and the end of a series of failures.
func (s *latestSaver) attempt(ctx context.Context) {
	k := s.keeper
	name := fmt.Sprintf("%s-%s-%c.tgz", s.prefix(), s.started.UTC().Format(stampTime), "ab"[s.successes%2])
	path := filepath.Join(k.Dir, name)

	took, err := s.save(ctx, path)
	switch {
	case err == nil:
		if s.successes == 0 || s.backoff > 0 {
			k.Log.Info("latest changes saved", "file", path)
		}
		s.successes++
		s.backoff = 0
		s.failing.Store(false)
	case ctx.Err() != nil: // the node is stopping
	default:
		level := slog.LevelError
		if s.backoff > 0 && sameCause(err.Error(), s.lastFault) {
			level = slog.LevelDebug
		}
		s.lastFault = err.Error()
		s.failing.Store(true)
		k.Log.Log(ctx, level, "cannot save the latest changes; retrying", "dir", k.Dir, "error", err)
		s.backoff = min(max(2*s.backoff, minPause), maxPause)
	}
	s.pause(min(max(minPause, s.backoff, pauseFactor*took), maxPause))
}

// save saves the current state at path and copies it. took does not include the copy.
func (s *latestSaver) save(ctx context.Context, path string) (took time.Duration, err error) {
	defer explainFailure(&err)
	k, began := s.keeper, time.Now()
	d, err := k.writeDraft(filepath.Join(k.Dir, s.prefix()+".tmp"))
	if err != nil {
		return time.Since(began), err
	}
	files, err := d.moveTo(path)
	took = time.Since(began)
	if err != nil {
		return took, err
	}

	if s.successes == 0 { // before the copy, or restarts would fill the directory while copies fail
		if err := s.pruneEarlierStarts(path, d.revision); err != nil {
			k.Log.Warn("cannot delete old backups", "dir", k.Dir, "error", err)
		}
	}
	if k.Exec != "" {
		ignoreSlowness := func(string) {} // a warning for each slow copy would flood the log
		for _, file := range files {
			if err := k.run(ctx, file, latestCopyTimeout, ignoreSlowness); err != nil {
				return took, err
			}
		}
	}
	s.saved.Store(&checkpoint{d.revision, began})
	return took, nil
}

// prefix differs from that of the scheduled backups, so that a pattern such as cpctl-*.tgz still finds a state
// from before a mistake.
func (s *latestSaver) prefix() string { return "latest-" + s.keeper.owner() }

// pruneEarlierStarts deletes the node's archives that the one just saved, at the given revision, replaces. It
// keeps those that it cannot read, and those with a later revision, which after a revert of the node's disk may
// be the only record of the lost changes. A later start deletes those too, once the node has passed their revision.
func (s *latestSaver) pruneEarlierStarts(newest string, revision uint64) error {
	entries, err := os.ReadDir(s.keeper.Dir)
	errs := []error{err}
	for _, e := range entries {
		path := filepath.Join(s.keeper.Dir, e.Name())
		end, own := strings.CutPrefix(e.Name(), s.prefix())
		if !own || !latestStamp().MatchString(end) || path == newest {
			continue
		}
		if m, err := offlinesource.ReadManifest(path); err == nil && m.Revision <= revision {
			errs = append(errs, removeBackup(path))
		}
	}
	return errors.Join(errs...)
}
