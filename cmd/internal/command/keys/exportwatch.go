//go:build linux

package keys

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	published "github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// keyPause is between two looks at changes that are not of keys.
const keyPause = 20 * time.Millisecond

// keyWatch sees in the published files of the node that is asked whose keys have changed.
type keyWatch struct {
	env    *cli.Env
	tenant string            // whose keys matter; "" for all tenants
	files  *published.Reader // nil if they cannot be read
	seen   published.Marker
}

func newKeyWatch(e *cli.Env, tenant string) *keyWatch {
	w := &keyWatch{env: e, tenant: tenant}
	w.open()
	return w
}

// open begins to watch, if the node is on this machine and its files can be read.
func (w *keyWatch) open() {
	w.files = nil
	servers, err := w.env.Servers()
	if err != nil || len(servers) != 1 || cli.IsRemote(servers[0]) {
		return
	}
	dir := filepath.Dir(strings.TrimPrefix(servers[0], "unix:"))
	if other, err := os.ReadFile(filepath.Join(dir, "files-dir")); err == nil { // of a node with --files-dir
		dir = strings.TrimSuffix(string(other), "\n")
	}

	files, err := published.Open(dir)
	if err != nil {
		return
	}
	if w.seen, err = files.Marker(); err == nil {
		w.files = files
	}
}

// wait returns when keys may have changed. Without files that is after followLook, as with retry.
func (w *keyWatch) wait(ctx context.Context, retry bool) keyChanges {
	if w.files == nil {
		sleep(ctx, cmp.Or(w.env.FollowLook, followLook))
		w.open()
		return keyChanges{all: true}
	}

	for ctx.Err() == nil {
		soon, cancel := context.WithTimeout(ctx, followLook)
		_, err := w.files.Changed(soon, w.seen)
		over := soon.Err() != nil
		cancel()
		if over && !errors.Is(err, published.ErrNotReady) { // nothing has changed
			if retry {
				break
			}
			continue
		}

		changed, missed := w.changes(err)
		if missed || len(changed) > 0 {
			return keyChanges{changed, missed}
		}
		sleep(ctx, keyPause)
	}
	return keyChanges{}
}

// changes returns the owners whose keys have changed. If that is not known, missed is true.
func (w *keyWatch) changes(unreadable error) (owners []string, missed bool) {
	if unreadable != nil {
		w.open()
		return nil, true
	}
	refs, now, err := w.files.Changes(w.seen)
	if err != nil && !errors.Is(err, published.ErrMissed) {
		w.open()
		return nil, true
	}

	w.seen = now
	for _, ref := range refs {
		if ref.Kind == "keyset" && (ref.Tenant == w.tenant || w.tenant == "" && ref.Tenant != store.GlobalOwner) {
			owners = append(owners, ref.Tenant)
		}
	}
	return owners, err != nil
}
