package mixture

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/tokens/mirror"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/faultdisk"
	"github.com/cpctl/cpctl/test/support/issuer"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// State is a state of the cluster, and the time at which a node first exposed it.
type State struct {
	Image *store.Image
	At    time.Time
}

// fleet is the mirrors of a simulated cluster, and what is needed to check them.
type fleet struct {
	m        *Mixture
	net      *simnet.Network
	issuer   *issuer.Issuer
	states   func() []State
	servers  []string
	operator *operator

	// repairs end the faults that outlast the others in the current part.
	repairs []func()

	// busy guards the fields below and the machines. See [fleet.lock].
	busy     chan struct{}
	machines []*machine
	history  []version // the states, as a mirror of all tenants would publish them
	checks   map[string]int
}

// machine is a mirror's directory and disk, its process, and a server that reads its files.
type machine struct {
	name      string // unique, and its host in the network
	host      string // the name that the cluster sees, which clones share
	dir       string
	usesTrust bool
	withdraws bool // when it stops
	reader    *reader.Reader
	cache     *reader.Cache

	process *mirrorProcess // nil while the mirror is stopped
	retired bool           // a clone that is never started again
	starts  int
	cuts    int // active network faults
	changes int // number of times that cuts has changed
	full    int // active disk faults

	// copyOnWrite means that a full disk also rejects writes in place.
	copyOnWrite bool

	// damaged is set from the time a fault changes the files until they are known to be repaired.
	// The mirror must notice the damage by noticeBy.
	damaged  bool
	noticeBy time.Time
	wasReady bool // at the last check

	received map[string]bool // UIDs of the tenants that it has published
}

// mirrorProcess is one run of a mirror.
type mirrorProcess struct {
	*mirror.Mirror
	id   string // identifies it to the network
	disk *mirrorDisk
	stop context.CancelFunc
	done chan struct{}

	killed atomic.Bool
}

// mirrorDisk is a disk that can be full.
type mirrorDisk struct {
	faultdisk.Disk

	// noOverwrites makes writes in place fail without any effect. An error from the hook would still
	// store half of the bytes, which can be all that matter.
	noOverwrites atomic.Bool
}

func (d *mirrorDisk) Pwrite(fd int, b []byte, offset int64) error {
	if d.noOverwrites.Load() {
		return syscall.ENOSPC
	}
	return d.Disk.Pwrite(fd, b, offset)
}

// Mkdir reports that a directory exists even if the disk is full, as the kernel does.
func (d *mirrorDisk) Mkdir(dir int, name string, mode uint32) error {
	if _, err := disk.Lstat(dir, name); err == nil {
		return syscall.EEXIST
	}
	return d.Disk.Mkdir(dir, name, mode)
}

// RunMirrors starts a mirror with a token and one with a trust, and runs parts with random faults
// until the number of faults is reached. It returns how often each signal was checked.
//
// The cluster must be simulated, and ages must be measured on the wall clock (see
// freshness.BootIDEnv). states returns the states so far, one for each revision.
func (m *Mixture) RunMirrors(faults int, jwts *issuer.Issuer, states func() []State) (checks map[string]int) {
	m.t.Helper()
	f := m.newFleet(jwts, states)
	defer f.killAll()
	f.start(f.addMachine("m1", "m1", false))
	f.start(f.addMachine("m2", "m2", true))
	f.await("the mirrors have started", f.checkCurrent)
	for m.counted < faults {
		f.runPart(m.drawFrom(mirrorMixture, 5))
	}
	return maps.Clone(f.checks)
}

// newFleet creates the tenants, the token and the trust, but no mirrors.
func (m *Mixture) newFleet(jwts *issuer.Issuer, states func() []State) *fleet {
	f := &fleet{m: m, net: simnet.Of(m.t), issuer: jwts, states: states, busy: make(chan struct{}, 1), checks: map[string]int{}}
	m.fleet = f
	for _, n := range m.Status().Nodes {
		f.servers = append(f.servers, n.Address)
	}
	f.operator = newOperator(f)
	f.operator.setUp()
	return f
}

func (f *fleet) killAll() {
	for _, mc := range f.machines {
		f.stop(mc, true)
	}
}

// runPart injects the planned faults while the operator makes changes, and then repairs everything
// in two steps.
func (f *fleet) runPart(plans []plan) {
	m := f.m
	m.t.Helper()
	m.number++
	p := &part{m: m, stop: make(chan struct{})}
	m.current = p
	defer p.end()
	f.operator.rng = m.rng(0)
	p.busy.Go(func() { f.operator.run(p.stop) })
	p.busy.Go(func() { f.observe(p.stop) })
	m.inject(plans, m.now()+minPartDuration)

	// 1. Repair the cluster. Revocations must now take effect, whatever else is still wrong.
	m.heal()
	f.startAll()
	p.end()
	f.operator.drain()
	f.await("revocations are in effect", f.checkRevocations)
	f.await("the mirrors use the latest token", f.checkTokens)

	// 2. Repair the rest.
	for _, repair := range f.repairs {
		repair()
	}
	f.repairs = nil
	f.operator.drain()
	f.startAll()
	f.await("the mirrors are current", f.checkCurrent)
	f.machines = slices.DeleteFunc(f.machines, func(mc *machine) bool { return mc.retired })
}

// lock takes f.busy at a random instant. The clock advances only while every goroutine is blocked, and
// no other timer expires at that nanosecond, so files do not change until the caller blocks.
func (f *fleet) lock() (unlock func()) {
	time.Sleep(1 + rand.N(time.Millisecond))
	f.busy <- struct{}{}
	return func() { <-f.busy }
}

// must fails the test on an error. Only the test's goroutine may call it.
func (f *fleet) must(err error) {
	f.m.t.Helper()
	if err != nil {
		f.m.t.Fatal(err)
	}
}

// addMachine adds a machine with an empty directory.
func (f *fleet) addMachine(name, host string, usesTrust bool) *machine {
	mc := &machine{name: name, host: host, dir: filepath.Join(f.m.Dir, name), usesTrust: usesTrust, received: map[string]bool{}}
	f.must(os.MkdirAll(mc.dir, 0o700))
	var err error
	mc.reader, err = reader.Open(mc.dir)
	f.must(err)
	mc.cache = reader.NewCache(mc.reader)
	f.machines = append(f.machines, mc)
	return mc
}

func (mc *machine) keysDir() string { return filepath.Join(mc.dir, "keys") }
func (mc *machine) logFile() string { return mc.dir + ".log" }

// status returns the status of the mirror, which is not ready while it is stopped.
func (mc *machine) status() mirror.Status {
	if mc.process == nil {
		return mirror.Status{NotReady: "stopped"}
	}
	return mc.process.Status()
}

// allowToNotice gives the mirror at least period from now to notice damage.
func (mc *machine) allowToNotice(period time.Duration) {
	if deadline := time.Now().Add(period); deadline.After(mc.noticeBy) {
		mc.noticeBy = deadline
	}
}

// applyDiskFaults makes the disk of the running mirror full, or frees it.
func (mc *machine) applyDiskFaults() {
	if mc.process == nil {
		return
	}
	full := mc.full > 0
	mc.process.disk.noOverwrites.Store(full && mc.copyOnWrite)
	mc.process.disk.Set(func(call, _ string) error {
		needsSpace := call == "create" || call == "mkdir" || call == "write"
		if full && needsSpace {
			return syscall.ENOSPC
		}
		return nil
	})
}

func (f *fleet) startAll() {
	for _, mc := range f.machines {
		f.start(mc)
	}
}

// start starts a mirror, unless it is running. It stays stopped if it cannot start on a full disk.
func (f *fleet) start(mc *machine) {
	defer f.lock()()
	if mc.process != nil || mc.retired {
		return
	}
	log, err := os.OpenFile(mc.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	f.must(err)

	mc.starts++
	mc.allowToNotice(noticePeriod)
	ctx, stop := context.WithCancel(context.Background())
	p := &mirrorProcess{id: filepath.Join(mc.dir, fmt.Sprint(mc.starts), mc.name), disk: new(mirrorDisk), stop: stop, done: make(chan struct{})}
	mc.process = p
	mc.applyDiskFaults()

	cfg := mirror.Config{
		Servers: f.servers,
		DataDir: mc.dir,
		KeysDir: mc.keysDir(),
		Host:    mc.host,
		Log:     slog.New(slog.NewTextHandler(log, nil)),
		Dial:    network.For(p.id).DialContext,
		Disk:    p.disk,

		WithdrawOnStop: mc.withdraws,
	}
	if mc.usesTrust {
		cfg.Trust = &mirror.Trust{Name: trustName, Fingerprints: [][32]byte{f.operator.token.Load().CA}, JWT: func() (string, error) {
			return f.issuer.Sign(map[string]any{"sub": trustSubject, "aud": trustName}), nil
		}}
	} else {
		cfg.Token = func() (pki.Token, error) { return *f.operator.token.Load(), nil }
	}
	if p.Mirror, err = mirror.Open(cfg); err != nil {
		mc.process = nil
		log.Close()
		if mc.full == 0 {
			f.m.t.Fatalf("start mirror %s: %v", mc.name, err)
		}
		return
	}

	go func() {
		defer close(p.done)
		defer log.Close()
		if err := p.Run(ctx); err != nil && !p.killed.Load() { // without a disk, it cannot withdraw
			f.m.t.Errorf("mirror %s has exited: %v", mc.name, err)
		}
		_ = p.Close() // it fails if the disk does
	}()
}

// stop stops a mirror, unless it is already stopped. A mirror that is killed first loses its disk and
// its connections, so that its shutdown has no effect.
func (f *fleet) stop(mc *machine, kill bool) {
	unlock := f.lock()
	p := mc.process
	mc.process = nil
	unlock()
	if p == nil {
		return
	}

	if kill {
		p.killed.Store(true)
		p.disk.KillAfter(0)
		p.disk.noOverwrites.Store(true)
		f.net.Kill(p.id)
	}
	p.stop()
	<-p.done
}
