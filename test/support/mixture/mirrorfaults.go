package mixture

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cpctl/cpctl/test/support/files"
)

// mirrorMixture lists the faults of a run with mirrors. It includes the faults of the cluster that
// need no callers and keep the members and their clocks.
var mirrorMixture = slices.Concat(
	slices.DeleteFunc(slices.Clone(faults), func(f *fault) bool {
		return slices.Contains([]string{"restore", "behind", "join", "leave", "clock"}, f.name)
	}),
	[]*fault{
		{"stop mirror", 10, 0, 3 * time.Second, stopMirror},
		{"cut mirror", 6, 500 * time.Millisecond, 8 * time.Second, cutMirror},
		{"full disk", 12, time.Second, 6 * time.Second, fillDisk},
		{"damage", 12, 0, 0, damageFiles},
		{"older files", 4, time.Second, 4 * time.Second, revertFiles},
		{"key record", 4, 0, 0, loseKeyRecord},
		{"clone", 8, 2 * time.Second, 6 * time.Second, cloneMirror},
		{"tenant", 6, time.Second, 4 * time.Second, recreateTenant},
		{"token", 8, 0, 4 * time.Second, changeToken},
		{"trust", 8, 0, 4 * time.Second, recreateTrust},
	},
)

// victim returns a random machine.
func (f *fleet) victim(p plan) *machine {
	candidates := slices.DeleteFunc(slices.Clone(f.machines), func(mc *machine) bool { return mc.retired })
	return candidates[p.pick.IntN(len(candidates))]
}

// mayOutlast postpones the end of half of the faults until the cluster has been repaired.
func (f *fleet) mayOutlast(p plan, what string, end func()) (string, func()) {
	if p.pick.IntN(2) == 0 {
		return what, end
	}
	f.repairs = append(f.repairs, end)
	return what + ", until the end of the part", nil
}

// stopMirror stops or kills a mirror. A kill leaves a temporary key file, as it does during a write.
func stopMirror(m *Mixture, p plan) (string, func()) {
	f := m.fleet
	mc, kill := f.victim(p), p.pick.IntN(3) > 0
	f.stop(mc, kill)
	what := mc.name
	if kill {
		what += " with -9"
		f.must(os.WriteFile(filepath.Join(mc.keysDir(), ".cpctl-tmp-1"), []byte(`{"kid":"unfinished"}`), 0o600))
	}
	return what, func() { f.start(mc) }
}

// cutMirror cuts a mirror off from all nodes.
func cutMirror(m *Mixture, p plan) (string, func()) {
	f := m.fleet
	mc := f.victim(p)
	add := func(cuts int) {
		defer f.lock()()
		mc.cuts += cuts
		mc.changes++
		for _, n := range m.Nodes {
			f.net.SetLink(mc.name, n.Name, mc.cuts > 0, 0, 0)
			f.net.SetLink(n.Name, mc.name, mc.cuts > 0, 0, 0)
		}
	}
	add(1)
	return mc.name, func() { add(-1) }
}

func fillDisk(m *Mixture, p plan) (string, func()) {
	f := m.fleet
	mc, copyOnWrite := f.victim(p), p.pick.IntN(2) == 0
	return f.mayOutlast(p, fmt.Sprintf("of %s, copy-on-write %t", mc.name, copyOnWrite), f.fill(mc, copyOnWrite))
}

// fill makes a machine's disk full until free is called.
func (f *fleet) fill(mc *machine, copyOnWrite bool) (free func()) {
	add := func(faults int) {
		defer f.lock()()
		mc.full += faults
		mc.copyOnWrite = copyOnWrite
		mc.applyDiskFaults()
	}
	add(1)
	return func() { add(-1) }
}

// damage lets another program change a machine's files, which the mirror must notice within period.
func (f *fleet) damage(mc *machine, period time.Duration, change func() error) {
	defer f.lock()()
	mc.damaged = true
	mc.allowToNotice(period)
	if err := change(); !os.IsNotExist(err) {
		f.must(err)
	}
}

// damageFiles removes or truncates a published file or a key file, or removes data/.
func damageFiles(m *Mixture, p plan) (string, func()) {
	f := m.fleet
	mc := f.victim(p)
	paths, period := pathsOf(tenants[p.pick.IntN(len(tenants))]), noticePeriod
	if p.pick.IntN(3) == 0 {
		paths, period = []string{"data", "data/.applied"}, markerPeriod
	}
	path := paths[p.pick.IntN(len(paths))]
	file := filepath.Join(mc.dir, path)
	if path == "data" || p.pick.IntN(2) == 0 {
		f.damage(mc, period, func() error { return os.RemoveAll(file) })
		return fmt.Sprintf("%s of %s is removed", path, mc.name), nil
	}
	f.damage(mc, period, func() error { return os.Truncate(file, 10) })
	return fmt.Sprintf("%s of %s is truncated", path, mc.name), nil
}

// revertFiles copies data/, and puts the copy in its place when the fault ends.
func revertFiles(m *Mixture, p plan) (string, func()) {
	f := m.fleet
	mc := f.victim(p)
	data, backup := filepath.Join(mc.dir, "data"), filepath.Join(m.t.TempDir(), "data")
	defer f.lock()()
	if files.CopyDir(data, backup) != nil { // another fault has removed it
		return "", nil
	}
	return "of " + mc.name, func() {
		f.damage(mc, noticePeriod, func() error {
			f.must(os.RemoveAll(data))
			return os.Rename(backup, data)
		})
	}
}

// loseKeyRecord removes the list of key files of a mirror that is ready. No other fault begins until
// the mirror has had time to notice, because only its process can recognize the key of a deleted tenant.
func loseKeyRecord(m *Mixture, p plan) (string, func()) {
	f := m.fleet
	mc := f.victim(p)
	if mc.status().NotReady != "" {
		return "", nil
	}
	f.damage(mc, noticePeriod, func() error { return os.Remove(filepath.Join(mc.keysDir(), keyRecord)) })
	m.wait(m.now() + 2*time.Second)
	return "of " + mc.name + " is removed", nil
}

// cloneMirror starts a copy of a machine, with the same host name. Most clones soon have a full disk,
// so that they stay connected but fall behind the original.
func cloneMirror(m *Mixture, p plan) (string, func()) {
	f := m.fleet
	original := f.victim(p)
	clone := f.copyMachine(original, fmt.Sprintf("%s-clone%d", original.host, m.counted))
	f.start(clone)
	what := clone.name + " of " + original.name
	if p.pick.IntN(4) > 0 {
		m.waitBetween(p, 0, time.Second)
		f.fill(clone, false)
		what += ", with a full disk"
	}
	return what, func() {
		f.stop(clone, true)
		defer f.lock()()
		clone.retired = true
	}
}

func (f *fleet) copyMachine(original *machine, name string) *machine {
	defer f.lock()()
	f.must(files.CopyDir(original.dir, filepath.Join(f.m.Dir, name)))
	clone := f.addMachine(name, original.host, original.usesTrust)
	clone.damaged, clone.received = original.damaged, maps.Clone(original.received)

	// On a real clone, the recorded path would lead to its own keys.
	record := filepath.Join(clone.dir, "mirror.json")
	moved := bytes.ReplaceAll(files.Read(f.m.t, record), []byte(original.keysDir()), []byte(clone.keysDir()))
	f.must(os.WriteFile(record, moved, 0o600))
	return clone
}

// recreateTenant deletes a tenant and creates it again. The mirrors do not receive it until the fault
// ends with a new token and a new trust.
func recreateTenant(m *Mixture, p plan) (string, func()) {
	o, slug := m.fleet.operator, tenants[p.pick.IntN(len(tenants))]
	o.enqueue(func() {
		o.deleteTenant(slug)
		o.createTenant(slug)
	})
	return m.fleet.mayOutlast(p, slug+" is deleted and created again", func() {
		o.enqueue(o.createToken, o.revokeOldTokens, func() { o.replaceTrust(trustSubject) })
	})
}

// changeToken replaces the token before or after it revokes it.
func changeToken(m *Mixture, p plan) (string, func()) {
	o := m.fleet.operator
	if p.pick.IntN(2) == 0 {
		o.enqueue(o.createToken)
		return m.fleet.mayOutlast(p, "is replaced, but stays valid", func() { o.enqueue(o.revokeOldTokens) })
	}
	o.enqueue(o.revokeAllTokens)
	return m.fleet.mayOutlast(p, "is revoked", func() { o.enqueue(o.createToken) })
}

// recreateTrust replaces the trust with one that rejects the mirrors, sometimes while they are stopped.
func recreateTrust(m *Mixture, p plan) (string, func()) {
	f, what := m.fleet, "excludes the mirrors"
	if p.pick.IntN(2) == 0 {
		what += ", which are killed first"
		for _, mc := range f.machines {
			if mc.usesTrust {
				f.stop(mc, true)
			}
		}
	}
	o := f.operator
	o.enqueue(func() { o.replaceTrust("other") })
	return f.mayOutlast(p, what, func() { o.enqueue(func() { o.replaceTrust(trustSubject) }) })
}
