package mixture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	// noticePeriod is how long a small mirror may be ready with damaged files: the period of its
	// comparisons, and one maintenance interval each to start one and to see its result.
	noticePeriod = 6 * time.Second

	// markerPeriod replaces noticePeriod for data/ itself and for data/.applied.
	markerPeriod = 2 * time.Second

	// observeInterval is the delay between checks of the mirrors' signals.
	observeInterval = 250 * time.Millisecond

	// catchUpTimeout is how long the mirrors of a healthy cluster may take to catch up.
	catchUpTimeout = time.Minute

	keyRecord = ".cpctl-keys"
)

// contents maps the paths in a mirror's directory to the contents of the files. A key file is
// represented by the ID of its key, and a missing file by "".
type contents map[string]string

// version is a state of the cluster, with the files that it yields.
type version struct {
	State
	files contents
}

func keyFile(slug string) string { return "keys/" + slug + ".jwk" }

// pathsOf returns the files that a mirror may have for a tenant.
func pathsOf(slug string) []string {
	paths := []string{keyFile(slug), "data/" + store.TenantPath(slug), "data/" + store.KeysetPath(slug), "data/" + store.JWKSPath(slug)}
	for _, id := range clientIDs {
		paths = append(paths, "data/"+store.ClientPath(slug, id))
	}
	return paths
}

// activeKey returns the ID of a tenant's active key, or "", and the number of its keys.
func activeKey(image *store.Image, slug string) (kid string, keys int) {
	doc := image.Get(store.KeysetPath(slug))
	if doc == nil {
		return "", 0
	}
	set, err := store.Stored[store.Keyset](doc)
	if err != nil {
		panic(err) // it was validated when it was stored
	}
	for _, key := range set.Keys {
		if key.State == store.KeyActive {
			kid = key.KID
		}
	}
	return kid, len(set.Keys)
}

// contentsOf returns the files that a state yields.
func contentsOf(image *store.Image) contents {
	want := contents{}
	for _, slug := range tenants {
		for _, path := range pathsOf(slug) {
			if path == keyFile(slug) {
				want[path], _ = activeKey(image, slug)
			} else if doc := image.Get(strings.TrimPrefix(path, "data/")); doc != nil {
				want[path] = string(doc.Bytes)
			}
		}
	}
	return want
}

// read returns the files that a server on the machine finds.
func (mc *machine) read() contents {
	found := contents{}
	for _, slug := range tenants {
		for _, path := range pathsOf(slug) {
			b, _ := os.ReadFile(filepath.Join(mc.dir, path)) // a file that cannot be read is missing
			found[path] = string(b)
		}
		if key, err := reader.ParseSigningKey([]byte(found[keyFile(slug)])); err == nil {
			found[keyFile(slug)] = key.KID
		}
	}
	return found
}

// usable reports whether package reader accepts the machine's files if their age does not matter.
func (mc *machine) usable() bool {
	_, err := mc.reader.Age()
	return err == nil || errors.Is(err, reader.ErrStale)
}

// since returns the versions from the last one that satisfies reached to the current one.
func (f *fleet) since(reached func(version) bool) []version {
	for _, state := range f.states()[len(f.history):] {
		f.history = append(f.history, version{state, contentsOf(state.Image)})
	}
	first := len(f.history) - 1
	for first > 0 && !reached(f.history[first]) {
		first--
	}
	return f.history[first:]
}

func (f *fleet) latest() []version { return f.since(func(version) bool { return true }) }

// outdated returns an error if one of the paths has a content that it has in none of the versions.
func (found contents) outdated(paths []string, versions []version, mayBeMissing bool) error {
	for _, path := range paths {
		matches := slices.ContainsFunc(versions, func(v version) bool { return v.files[path] == found[path] })
		switch {
		case matches:
		case found[path] != "":
			return fmt.Errorf("%s is damaged or older than revision %d", path, versions[0].Image.Revision())
		case !mayBeMissing:
			return fmt.Errorf("%s of revision %d is missing", path, versions[0].Image.Revision())
		}
	}
	return nil
}

// fail reports the first failure of a run, with the end of the mirror's log.
func (f *fleet) fail(mc *machine, err error) {
	if f.m.t.Failed() {
		return
	}
	log, _ := os.ReadFile(mc.logFile()) // the failure is reported in any case
	lines := strings.Split(string(log), "\n")
	f.m.t.Errorf("at %.3fs (%s), mirror %s: %v\n%s", f.m.now().Seconds(), time.Now().Format("15:04:05.000"), mc.name, err,
		strings.Join(lines[max(len(lines)-25, 0):], "\n"))
}

// observe checks the signals until stop is closed.
func (f *fleet) observe(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-time.After(observeInterval):
			f.checkSignals()
		}
	}
}

// await waits until check succeeds for every machine, and keeps checking the signals. It ends the
// test if anything has failed.
func (f *fleet) await(what string, check func(*machine) error) {
	f.m.t.Helper()
	deadline := time.Now().Add(catchUpTimeout)
	for _, mc := range f.machines {
		for !mc.retired && !f.m.t.Failed() {
			err := check(mc)
			if err == nil {
				break
			}
			if time.Now().After(deadline) {
				f.fail(mc, fmt.Errorf("timed out waiting until %s: %w", what, err))
			}
			f.m.wait(f.m.now() + observeInterval)
			f.checkSignals()
		}
	}
	if f.m.t.Failed() {
		f.m.t.FailNow()
	}
}

// checkSignals compares the readiness and the age of each mirror with its files.
func (f *fleet) checkSignals() {
	defer f.lock()()
	for _, mc := range f.machines {
		if mc.retired {
			continue
		}
		found := mc.read()
		if err := f.checkReady(mc, found); err != nil {
			f.fail(mc, fmt.Errorf("it is ready, but %w", err))
		}
		if err := f.checkAge(mc, found); err != nil {
			f.fail(mc, err)
		}
	}
}

// checkReady checks that a mirror that is ready has exactly the files of its copy.
func (f *fleet) checkReady(mc *machine, found contents) error {
	status := mc.status()
	ready := status.NotReady == ""
	if ready && !mc.wasReady { // it does not look for damage while it cannot write
		mc.allowToNotice(markerPeriod)
	}
	mc.wasReady = ready
	if !ready || (mc.damaged && time.Now().Before(mc.noticeBy)) {
		return nil
	}
	f.checks["ready"]++
	mc.damaged = false

	if !mc.usable() {
		return errors.New("readers reject its files")
	}
	own := []version{{State{Image: status.Image}, contentsOf(status.Image)}}
	for _, slug := range tenants {
		mc.received[status.Image.TenantUID(slug)] = true
		if err := found.outdated(pathsOf(slug), own, false); err != nil {
			return err
		}
		for _, id := range clientIDs {
			doc := status.Image.Get(store.ClientPath(slug, id))
			client, err := mc.cache.Client(slug, id)
			if doc == nil && !errors.Is(err, reader.ErrNotFound) {
				return fmt.Errorf("a cache does not report client %s/%s as deleted: %v", slug, id, err)
			}
			if doc != nil && (err != nil || client.Revision != doc.Revision) {
				return fmt.Errorf("a cache does not return revision %d of client %s/%s: %v", doc.Revision, slug, id, err)
			}
		}
	}

	entries, err := os.ReadDir(mc.keysDir())
	for _, entry := range entries {
		if _, known := found["keys/"+entry.Name()]; !known && entry.Name() != keyRecord {
			return fmt.Errorf("%s is left among its keys", entry.Name())
		}
	}
	return err
}

// checkAge checks that files of age N have every change that is older than N.
func (f *fleet) checkAge(mc *machine, found contents) error {
	age, err := mc.reader.Age()
	if err != nil || mc.damaged {
		return nil
	}
	f.checks["age"]++

	confirmed := time.Now().Add(-age)
	versions := f.since(func(v version) bool { return v.At.Before(confirmed) })
	for _, slug := range tenants {
		// A mirror removes the files that it cannot replace, and may not receive a new tenant.
		mayBeMissing := mc.status().NotReady != "" || !mc.received[versions[0].Image.TenantUID(slug)]
		if err := found.outdated(pathsOf(slug), versions, mayBeMissing); err != nil {
			return fmt.Errorf("its files have an age of %s, but %w", age, err)
		}
	}
	return nil
}

// connection identifies a mirror's stream. It changes if the stream may have been interrupted.
type connection struct {
	up              bool
	starts, changes int
	streams         uint64
}

func (mc *machine) connection() connection {
	status := mc.status()
	return connection{status.Member != "" && mc.cuts == 0, mc.starts, mc.changes, status.Connections}
}

func (f *fleet) connections() map[*machine]connection {
	defer f.lock()()
	all := map[*machine]connection{}
	for _, mc := range f.machines {
		all[mc] = mc.connection()
	}
	return all
}

// checkWait checks the response to --wait for the change that created a revision. before holds the
// connections from before the change.
//
// The response names only the unconfirmed mirrors. So it must not count more mirrors than have the
// change, and it must name each mirror that was connected throughout and lacks the change.
func (f *fleet) checkWait(req *mutation.Request, revision uint64, answer *cluster.WaitAnswer, before map[*machine]connection) {
	defer f.lock()()
	f.checks["--wait"]++
	versions := f.since(func(v version) bool { return v.Image.Revision() <= revision })
	named := map[string]int{} // by host
	for _, u := range answer.Mirrors.Unconfirmed {
		_, host, _ := strings.Cut(u.Name, "/")
		named[host]++
	}

	processes := 0 // that may have confirmed the change
	for _, mc := range f.machines {
		err := mc.read().outdated(pathsOf(req.Tenant), versions, false)
		if err == nil || mc.damaged {
			processes += 1 + mc.starts - before[mc].starts
			continue
		}
		if before[mc].up && before[mc] == mc.connection() && answer.Nodes.Absent == 0 {
			if named[mc.host]--; named[mc.host] < 0 {
				f.fail(mc, fmt.Errorf("--wait for %s does not list it, but %w: %+v", req.Op, err, answer.Mirrors))
			}
		}
	}

	// A process that never received the tenant confirms its deletion, even if it has been killed.
	if answer.Mirrors.Confirmed > processes && req.Op != mutation.OpTenantDelete {
		f.m.t.Errorf("at %.3fs, --wait for %s counts more than the %d mirrors that have revision %d: %+v",
			f.m.now().Seconds(), req.Op, processes, revision, answer.Mirrors)
	}
}

// checkRevocations checks that a mirror grants no access that was revoked, even on a full disk.
func (f *fleet) checkRevocations(mc *machine) error {
	defer f.lock()()
	if mc.process == nil || (mc.damaged && mc.status().NotReady != "") {
		return nil
	}

	found, admitted := mc.read(), f.operator.admits(mc)
	for _, slug := range tenants {
		if !admitted && (mc.usable() || found[keyFile(slug)] != "") {
			return errors.New("it has not withdrawn its files and keys")
		}
		if admitted && mc.usable() {
			// An outdated tenant.json stays, because it grants nothing by itself.
			paths := slices.DeleteFunc(pathsOf(slug), func(path string) bool { return path == "data/"+store.TenantPath(slug) })
			if err := found.outdated(paths, f.latest(), true); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkTokens checks that "cluster mirrors" shows a mirror with the token that is in its file.
func (f *fleet) checkTokens(mc *machine) error {
	if mc.usesTrust || mc.process == nil || !f.operator.admits(mc) {
		return nil
	}
	conn := f.operator.connect()
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	list, err := conn.Mirrors(ctx)
	if err != nil {
		return err
	}

	token := f.operator.token.Load().ID
	if !slices.ContainsFunc(list.Items, func(m cluster.Mirror) bool { return m.Name == mc.host && m.TokenID == token }) {
		return fmt.Errorf("it is not listed with token %s: %+v", token, list.Items)
	}
	return nil
}

// checkCurrent checks that a mirror has the latest state, and that its signals say so.
func (f *fleet) checkCurrent(mc *machine) error {
	defer f.lock()()
	if reason := mc.status().NotReady; reason != "" {
		return errors.New("it is not ready: " + reason)
	}
	if age, err := mc.reader.Age(); err != nil || age > 3*time.Second {
		return fmt.Errorf("its age is %s, %v", age, err)
	}
	found := mc.read()
	for _, slug := range tenants {
		if err := found.outdated(pathsOf(slug), f.latest(), false); err != nil {
			return err
		}
	}
	return nil
}
