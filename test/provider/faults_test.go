//go:build integration && linux

package provider

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/redistest"
)

var (
	faultDuration = flag.Duration("duration", 0, "repeat the faults for this long (default: each fault once)")
	faultSeed     = flag.Uint64("seed", 0, "seed for the order and length of the faults (default: random)")
)

func chooseSeed(t *testing.T) uint64 {
	seed := cmp.Or(*faultSeed, rand.Uint64())
	t.Logf("to repeat the faults: -run %s -seed %d -duration %s", t.Name(), seed, *faultDuration)
	return seed
}

// deployment is a world with providers, each with its own mirror, and their traffic.
type deployment struct {
	*world
	traffic   *traffic
	mirrors   []*live.Mirror
	providers []*replica
	flags     []string // of all providers
}

// deploy starts n mirrors with a command prefix, which may be nil.
func deploy(w *world, n int, wrap []string, providerFlags ...string) *deployment {
	d := &deployment{world: w, traffic: &traffic{}, providers: make([]*replica, n)}
	d.flags = append(providerFlags, "--upstreams", w.upstreams, "--login-rate", "0", "--log-level", "warn")
	w.cpctl("client", "update", "app", "-t", "acme", "--add", "scopes=offline_access")
	for i := range n {
		name := fmt.Sprint("mirror", i+1)
		m := w.AddMirror(name, w.mirrorToken, "--keys-dir", filepath.Join(w.Dir, name+"-keys"))
		m.Wrap, m.Servers = wrap, w.Address(w.Nodes[i])
		m.Start()
		m.Ready()
		d.mirrors = append(d.mirrors, m)
	}
	return d
}

// redisFlags takes a URL that ends in ? or &. It gives Redis time to respond on a busy machine.
func (w *world) redisFlags(url string) []string {
	return []string{"--redis", url + "read_timeout=20s", "--secret-key-file", writeFile(w.t, w.Dir, "secret.key", strings.Repeat("a1", 32))}
}

func (d *deployment) flagsOf(i int) []string {
	return append([]string{"--data-dir", d.mirrors[i].Dir, "--keys-dir", d.mirrors[i].Dir + "-keys"}, d.flags...)
}

// startProvider replaces a provider that is not running.
func (d *deployment) startProvider(i int) {
	flags := d.flagsOf(i)
	if len(d.providers) > 1 {
		flags = append(flags, "--shutdown-delay", (4 * probeInterval).String())
	}
	p := startReplica(d.t, flags...)
	d.traffic.add(p, p.url+"/readyz")
	d.traffic.remove(d.providers[i])
	d.providers[i] = p
}

// startGates starts as many gates as there are providers. The second one withdraws when it stops. It also
// requires a scope, and therefore admits tokens that have lost another.
func (d *deployment) startGates(wrap []string, gateFlags ...string) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		d.traffic.forwarded.Store(r.URL.RawQuery, r.Header.Get("X-Auth-Scope"))
		serveTestAPI(w, r)
	}))
	d.t.Cleanup(api.Close)
	d.cpctl("tenant", "update", "acme", "--set", "gated=true")
	d.cpctl("scope", "create", "ledger", "-t", "acme")
	for _, client := range []string{"app", "batch"} {
		d.cpctl("client", "update", client, "-t", "acme", "--add", "audience="+ledger, "--add", "scopes=ledger", "--wait-all")
	}
	token := d.GateToken("ledger", "-t", "acme")
	for i := range d.providers {
		flags := append([]string{"-t", "acme", "--resource", ledger, "--to", api.URL}, gateFlags...)
		if i == 1 {
			flags = append(flags, "--withdraw-on-stop", "--scope", "ledger")
		}
		d.traffic.gates = append(d.traffic.gates, d.startWrappedGate(wrap, fmt.Sprint("gate", i+1), token, flags...))
	}
}

func (p *replica) terminate() {
	must(p.t, p.Cmd.Process.Signal(syscall.SIGTERM))
	must(p.t, p.Wait())
}

// confirm runs a change with --wait-all, and returns its messages. It may run in any goroutine.
func (d *deployment) confirm(c change) (messages string) {
	defer d.traffic.begin(0, append(c.events, anyChange)...)()
	r, err := live.Run(d.Dir, nil, append(c.args, "--wait-all", "-s", d.Servers(0), "--timeout", live.Patience.String())...)
	if err != nil || r.Exit != 0 {
		d.t.Errorf("cpctl %s: %v %+v", c.args, err, r)
		return ""
	}
	messages = string(r.Stdout) + r.Stderr
	if n := len(d.mirrors); !strings.Contains(messages, fmt.Sprintf("%d of %d mirror", n, n)) {
		d.t.Errorf("cpctl %s did not wait for all mirrors:\n%s", c.args, messages)
	}
	if len(d.traffic.gates) > 0 && !strings.Contains(messages, " gate") { // one that has withdrawn does not count
		d.t.Errorf("cpctl %s did not wait for a gate:\n%s", c.args, messages)
	}
	if c.apply != nil {
		d.traffic.locked(func() { c.apply(&d.traffic.state, string(r.Stdout)) })
	}
	return messages
}

// awaitMirrors waits until all mirrors confirm a new change. It may run in any goroutine.
func (d *deployment) awaitMirrors() {
	err := poll.Retry(live.Patience, func() error {
		r, err := live.Run(d.Dir, nil, "scope", "update", "api", "-t", "acme", "--set", fmt.Sprint("description=at ", time.Now().UnixNano()), "--wait-all", "-s", d.Servers(0))
		if n := len(d.mirrors); err == nil && !strings.Contains(string(r.Stdout)+r.Stderr, fmt.Sprintf("%d of %d mirror", n, n)) {
			return fmt.Errorf("a mirror is missing: %s%s", r.Stdout, r.Stderr)
		}
		return err
	})
	if err != nil {
		d.t.Error(err)
	}
}

// Providers and gates grant nothing after a confirmed revocation or restriction, and refuse nothing without a cause,
// whatever fails at the time. The callers in traffic_test.go and gatetraffic_test.go check each response and stream.
func TestProvidersUnderFaults(t *testing.T) {
	long.Test(t)
	t.Parallel()
	seed := chooseSeed(t)
	t.Run("two with Sentinel", func(t *testing.T) {
		t.Parallel()
		redis, w := redistest.StartGroup(t, ""), newWorld(t, 3)
		w.writeRecheck("1s")
		deploy(w, 2, nil, w.redisFlags(redis.URL+"&")...).runFaults(rand.New(rand.NewPCG(seed, 1)), redis)
	})
	t.Run("one with a state directory", func(t *testing.T) {
		t.Parallel()
		w := newWorld(t, 3)
		w.writeRecheck("1s")
		deploy(w, 1, nil, "--state-dir", t.TempDir()).runFaults(rand.New(rand.NewPCG(seed, 2)), nil)
	})
}

// runFaults runs all faults in random order, with a change during each, until the duration has passed.
func (d *deployment) runFaults(random *rand.Rand, redis *redistest.Group) {
	t, tr := d.t, d.traffic
	d.startGates(nil)
	for i := range d.providers {
		d.startProvider(i)
	}
	tr.start(d.world)
	defer tr.stop()
	tr.awaitRounds()

	type archive struct{ path, restriction string }
	var archives []archive
	save := func() {
		_, state := tr.now()
		archives = append(archives, archive{filepath.Join(d.Dir, fmt.Sprint(len(archives), ".tgz")), state.restriction})
		d.cpctl("snapshot", "save", archives[len(archives)-1].path)
	}
	save()

	linger := func(limit time.Duration) { time.Sleep(time.Duration(random.Int64N(int64(limit)))) }
	node := func() *live.Node { return d.Nodes[random.IntN(len(d.Nodes))] }
	mirror := func() *live.Mirror { return d.mirrors[random.IntN(len(d.mirrors))] }
	gate := func() *gateProcess { return tr.gates[random.IntN(len(tr.gates))] }
	pause := func(n *live.Node, startChange func()) {
		n.Pause()
		startChange()
		linger(2 * time.Second)
		n.Resume()
	}
	// Each fault calls startChange once, and returns when the failed part works again.
	faults := map[string]func(startChange func()){
		"pause a node":   func(startChange func()) { pause(node(), startChange) },
		"pause a mirror": func(startChange func()) { pause(mirror().Node, startChange) },
		"pause a gate":   func(startChange func()) { pause(gate().Node, startChange) },
		"kill a node": func(startChange func()) {
			n := node()
			startChange()
			linger(100 * time.Millisecond)
			n.Kill()
			linger(time.Second)
			n.Start()
			d.Await(n)
			d.awaitMirrors()
		},
		"kill a mirror": func(startChange func()) {
			m := mirror()
			startChange()
			linger(100 * time.Millisecond)
			m.Kill()
			linger(time.Second)
			m.Start()
			m.Ready()
		},
		"kill a gate": func(startChange func()) {
			g := gate()
			defer tr.begin(0, g.Name)()
			startChange()
			linger(100 * time.Millisecond)
			g.Kill()
			linger(time.Second)
			g.Start()
			g.Ready()
		},
		"restart the gates": func(startChange func()) {
			startChange()
			for _, g := range tr.gates {
				end := tr.begin(0, g.Name)
				g.Stop()
				linger(500 * time.Millisecond)
				g.Start()
				g.Ready()
				end()
			}
		},
		"kill a provider": func(startChange func()) {
			defer tr.begin(0, outage)()
			i := random.IntN(len(d.providers))
			d.providers[i].Kill()
			startChange()
			d.startProvider(i)
		},
		"restart the providers": func(startChange func()) {
			if len(d.providers) == 1 {
				defer tr.begin(0, outage)()
			}
			startChange()
			for i, p := range d.providers {
				p.terminate()
				d.startProvider(i)
			}
		},
		"let the SSO hang": func(startChange func()) {
			end := time.Now().Add(time.Second + time.Duration(random.Int64N(int64(7*time.Second)))) // requests wait for five seconds
			d.sso.change(func(*ssoLogin) { time.Sleep(time.Until(end)) })
			startChange()
			time.Sleep(time.Until(end))
		},
		"let the SSO fail": func(startChange func()) {
			d.sso.change(func(l *ssoLogin) { l.status = http.StatusInternalServerError })
			defer d.sso.change(nil)
			startChange()
			time.Sleep(time.Second) // until every session is overdue
			tr.awaitRounds()
		},
		"disable a person at the SSO": func(startChange func()) {
			const email = "dan@acme.test"
			answer := func(change func(*ssoLogin)) {
				d.sso.change(func(l *ssoLogin) {
					if l.idToken["sub"] == email {
						change(l)
					}
				})
			}
			defer d.sso.change(nil)
			p := d.providers[random.IntN(len(d.providers))]
			dan := holdings{user: newUser(t, p)}
			dan.tokens = dan.logIn(d.sso, (&employee{email: email, staff: true}).login())

			// A provider that is still backing off after a hang keeps no promise.
			var answered atomic.Bool
			answer(func(*ssoLogin) { answered.Store(true) })
			poll.Until(t, live.Patience, "the provider rechecks", func() bool { dan.refreshHeld().want(http.StatusOK); return answered.Load() })

			answer(disabled)
			startChange()
			time.Sleep(time.Second) // the value of recheck
			dan.refreshHeld().want(http.StatusBadRequest, "invalid_grant")
			dan.post(issuer+"/userinfo", "access_token", dan.tokens.field("access_token")).want(http.StatusUnauthorized)
		},
		"revoke the keys": func(startChange func()) {
			defer tr.begin(2*time.Second, outage)() // until then, requests wait for the new key
			kids := strings.Fields(strings.ReplaceAll(string(d.Must(d.Servers(0), "key", "list", "-t", "acme", "-o", "name").Stdout), "key/acme/", ""))
			_, state := tr.now()
			args := strings.Fields("key revoke -t acme --yes")
			for _, kid := range kids {
				if !slices.Contains(state.revokedKeys, kid) {
					args = append(args, "key/acme/"+kid)
				}
			}
			startChange()
			d.confirm(change{args, []string{keyChange}, func(state *confirmed, _ string) { state.revokedKeys = append(state.revokedKeys, kids...) }})
		},
		"restore an archive": func(startChange func()) {
			a := archives[random.IntN(len(archives))]
			end := tr.begin(0, keyChange, secretChange)
			endOutage := func() {}
			if _, state := tr.now(); len(state.revokedKeys) > 0 {
				endOutage = tr.begin(0, outage) // the archive may have only revoked keys
			}
			messages := d.confirm(change{[]string{"restore", a.path, "--yes", "--guard-access=false"}, []string{restrictionChange}, func(state *confirmed, _ string) {
				state.restriction, state.secret = a.restriction, "" // the secret may be lost without being revoked
			}})
			if strings.Contains(messages, " key rotate -t ") {
				d.confirm(change{args: strings.Fields("key rotate -t acme")})
			}
			endOutage()
			tr.awaitRounds()
			d.confirm(rotateSecret())
			end()
			startChange()
		},
	}
	if redis != nil {
		faults["fail Redis over"] = func(startChange func()) {
			defer tr.begin(0, failover)()
			startChange()
			redis.Switch(t, random.IntN(2) == 0)
			for _, p := range d.providers {
				poll.Until(t, live.Patience, "the provider uses the new master", func() bool {
					return newUser(t, p).post(issuer+"/device_authorization", "client_id", "app", "scope", "api").status == http.StatusOK
				})
			}
		}
	}

	revokeAll := change{args: strings.Fields("session revoke -t acme --yes --all")}
	for _, p := range tr.people {
		revokeAll.events = append(revokeAll.events, p.email)
	}
	ana, bob := tr.people[0], tr.people[1]
	// The order is fixed, so that one cycle can check each kind of refusal.
	changes := []change{restrict("scope"), revokeSessions(ana), rotateSecret(), restrict("client"), revokeSessions(bob), restrict(""), revokeAll}
	checks := []string{"service granted", "login granted", "token verified", "service refused for " + revokedSecret,
		"code refused for " + usedCode, "scope refused for " + restricted, "login refused for " + restricted,
		"gate refused for " + revokedSecret, "gate refused for " + revokedKey}
	for _, request := range []string{"refresh", "cookie", "userinfo", "gate", "stream"} {
		checks = append(checks, request+" granted", request+" refused for "+restricted, request+" refused for "+revokedSession)
	}
	if len(tr.gates) > 1 {
		checks = append(checks, "forwarded scope refused for "+restricted)
	}

	names := slices.Sorted(maps.Keys(faults))
	deadline := time.Now().Add(*faultDuration)
	var changing sync.WaitGroup
	defer changing.Wait()
	step := 0
	// A fault can preempt a check in several cycles in a row. For example, a token whose key was revoked too
	// does not count as refused for its secret.
	const maxCycles = 8
	lacking := func() []string { return tr.lacking(1+step/len(changes)/2, checks...) }
	incomplete := func() bool { return len(lacking()) > 0 && step < maxCycles*len(changes) }
	for ; step < len(names) || time.Now().Before(deadline) || incomplete(); step++ {
		if step%len(names) == 0 {
			random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		}
		name, c := names[step%len(names)], changes[step%len(changes)]
		t.Logf("%s: %s, and run %s", time.Now().Format(time.StampMilli), name, strings.Join(c.args, " "))
		faults[name](func() { changing.Go(func() { d.confirm(c) }) })
		changing.Wait()
		tr.count("fault: " + name)
		tr.awaitRounds()
		if random.IntN(4) == 0 {
			save()
		}
	}
	if kinds := lacking(); len(kinds) > 0 {
		t.Errorf("too few checks of these kinds: %q", kinds)
	}
}
