package mixture

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/support/issuer"
	"github.com/cpctl/cpctl/test/support/load"
)

// waitAllRun checks the promise of --wait-all over hours: if it succeeds, every mirror has the
// change, except for those that have not connected since a dismissal or a clean stop.
type waitAllRun struct {
	*fleet
	rng *rand.Rand

	maxOutage time.Duration // of all nodes

	// excused holds the exceptions, each with its connection at the time.
	excused map[*machine]connection

	// repairNode ends the fault of a single node. It is nil if there is none.
	repairNode func()
}

// RunWaitAll runs episodes in each of which a mirror is cut off, while random other things happen. The
// whole cluster is down for up to maxOutage at a time. RunWaitAll returns how often each event occurred.
// The requirements are those of [Mixture.RunMirrors].
func (m *Mixture) RunWaitAll(episodes int, maxOutage time.Duration, jwts *issuer.Issuer, states func() []State) (events map[string]int) {
	m.t.Helper()
	r := &waitAllRun{fleet: m.newFleet(jwts, states), rng: m.rng(1), maxOutage: maxOutage, excused: map[*machine]connection{}}
	m.current = &part{m: m, stop: make(chan struct{})}
	defer r.killAll()
	r.addMachine("m1", "m1", false)
	r.addMachine("m2", "m2", true).withdraws = true
	r.addMachine("m3", "m3", false).withdraws = true
	r.repair()

	for episode := range episodes {
		victim := r.pick()
		r.cut(victim, len(m.Nodes))
		steps := []func(){r.restartAllNodes, r.pause, r.breakNode, r.moveMirror, r.restartMirror, r.restartMirror}
		if episode%2 == 0 {
			steps = append(steps, func() { r.dismiss(victim) }, func() { r.reconnectBriefly(victim) })
		}
		r.rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
		for _, step := range steps {
			step()
			r.sleep(0, 20*time.Second)
			r.waitAll()
			if r.rng.IntN(3) > 0 {
				r.endNodeFault()
			}
		}
		r.repair()
	}

	// The mirrors have left entries on several members. None of those may outlast a rollout.
	for _, mc := range r.machines {
		r.stopMirror(mc, false)
	}
	_, restart := killAll(m, plan{})
	r.sleep(11*time.Minute, 12*time.Minute)
	restart()
	r.mustSucceed("after all mirrors have stopped")
	return maps.Clone(r.checks)
}

func (r *waitAllRun) pick() *machine { return r.machines[r.rng.IntN(len(r.machines))] }

func (r *waitAllRun) sleep(least, most time.Duration) {
	time.Sleep(least + time.Duration(r.rng.Int64N(int64(most-least))))
}

// note logs and counts an event.
func (r *waitAllRun) note(event, details string) {
	r.checks[event]++
	r.m.t.Logf("%s: %s %s", r.m.now().Round(time.Second), event, details)
}

// cut cuts a mirror off from a number of random nodes, and restores its other links.
func (r *waitAllRun) cut(mc *machine, nodes int) {
	var cut []string
	for i, at := range r.rng.Perm(len(r.m.Nodes)) {
		name := r.m.Nodes[at].Name
		r.net.SetLink(mc.name, name, i < nodes, 0, 0)
		r.net.SetLink(name, mc.name, i < nodes, 0, 0)
		if i < nodes {
			cut = append(cut, name)
		}
	}
	if mc.cuts = nodes; nodes > 0 {
		r.note("cut", fmt.Sprint(mc.name, cut))
	}
}

func (r *waitAllRun) moveMirror() {
	if mc := r.pick(); mc.cuts < len(r.m.Nodes) {
		r.cut(mc, len(r.m.Nodes)-1)
	}
}

// reconnectBriefly lets a mirror connect, and kills all nodes as soon as it has.
func (r *waitAllRun) reconnectBriefly(mc *machine) {
	r.sleep(6*time.Second, 7*time.Second) // it has noticed that it is cut off
	before := mc.status().Connections
	r.cut(mc, 0)
	for deadline := time.Now().Add(catchUpTimeout); mc.status().Connections == before && time.Now().Before(deadline); {
		time.Sleep(2 * time.Millisecond)
	}
	r.cut(mc, len(r.m.Nodes))
	r.restartAllNodes()
}

func (r *waitAllRun) stopMirror(mc *machine, kill bool) {
	r.updateExcuses()
	r.note(map[bool]string{true: "mirror killed", false: "mirror stopped"}[kill], mc.name)
	r.stop(mc, kill)
	if !kill {
		r.excused[mc] = mc.connection()
	}
}

func (r *waitAllRun) restartMirror() {
	mc := r.pick()
	r.stopMirror(mc, r.rng.IntN(3) > 0)
	r.sleep(0, 5*time.Second)
	r.start(mc)
}

func (r *waitAllRun) pause() {
	r.note("pause", "")
	r.sleep(11*time.Minute, 12*time.Minute)
}

func (r *waitAllRun) restartAllNodes() {
	r.endNodeFault()
	what, end := killAll(r.m, plan{})
	r.note("all nodes killed", what)
	r.sleep(0, r.maxOutage)
	end()
}

// breakNode kills or isolates one node.
func (r *waitAllRun) breakNode() {
	r.endNodeFault()
	n := r.m.Nodes[r.rng.IntN(len(r.m.Nodes))]
	if r.rng.IntN(2) == 0 {
		r.note("node killed", n.Name)
		_, r.repairNode = r.m.killed(n)
	} else {
		r.note("node isolated", n.Name)
		r.repairNode = r.m.Isolate(n)
	}
}

func (r *waitAllRun) endNodeFault() {
	if r.repairNode != nil {
		r.repairNode()
		r.repairNode = nil
	}
}

func (r *waitAllRun) dismiss(mc *machine) {
	r.sleep(20*time.Second, 21*time.Second) // its member has noticed that it is gone
	r.updateExcuses()
	r.operator.call("dismiss a mirror", func(ctx context.Context, conn *rpc.Client) error {
		if _, err := conn.DismissMirrors(ctx, cluster.DismissRequest{Names: []string{mc.host}}); err == nil {
			r.note("dismissed", mc.name)
			r.excused[mc] = mc.connection()
		}
		return nil // no member lists a mirror that has withdrawn its files
	})
}

// updateExcuses ends the exception of each mirror that has connected since it began.
func (r *waitAllRun) updateExcuses() {
	maps.DeleteFunc(r.excused, func(mc *machine, then connection) bool {
		now := mc.connection()
		if now.starts != then.starts {
			then.streams = 0
		}
		return now.streams > then.streams
	})
}

// repair ends all faults, after which --wait-all must succeed without any dismissal.
func (r *waitAllRun) repair() {
	r.endNodeFault()
	for _, mc := range r.machines {
		r.cut(mc, 0)
	}
	r.startAll()
	r.await("the mirrors are current", r.checkCurrent)
	r.mustSucceed("after all faults have ended")
}

func (r *waitAllRun) mustSucceed(when string) {
	for attempt := 1; ; attempt++ {
		answer, ok := r.waitAll()
		if ok {
			return
		}
		if attempt == 5 {
			r.m.t.Fatalf("--wait-all keeps failing %s: %+v", when, answer)
		}
		time.Sleep(5 * time.Second)
	}
}

// waitAll makes a change and waits for it. If --wait-all would succeed, it checks the mirrors' files.
func (r *waitAllRun) waitAll() (answer *cluster.WaitAnswer, ok bool) {
	o, slug := r.operator, tenants[0]
	var change *mutation.Answer
	o.call("make a change", func(ctx context.Context, conn *rpc.Client) (err error) {
		change, err = conn.Write(ctx, &mutation.Request{Op: mutation.OpClientUpdate, Tenant: slug, Name: clientIDs[0], Patch: load.Patch(o.labels())})
		return err
	})
	if r.m.t.Failed() {
		r.m.t.FailNow()
	}
	r.updateExcuses() // a mirror that connects during the wait may or may not be counted
	o.call("wait", func(ctx context.Context, conn *rpc.Client) (err error) {
		answer, err = conn.Confirmations(ctx, cluster.WaitRequest{Index: change.Index, Tenants: []string{slug}, WaitMS: 1000})
		return err
	})
	if answer == nil || answer.Nodes.Confirmed < answer.Nodes.Total() || answer.Mirrors.Confirmed < answer.Mirrors.Total() {
		r.checks["--wait-all failed"]++
		return answer, false
	}

	defer r.lock()()
	r.checks["--wait-all succeeded"]++
	versions := r.since(func(v version) bool { return v.Image.Revision() <= change.Revision })
	for _, mc := range r.machines {
		if _, excused := r.excused[mc]; excused || !mc.usable() {
			continue
		}
		if err := mc.read().outdated(pathsOf(slug), versions, false); err != nil {
			r.fail(mc, fmt.Errorf("--wait-all succeeds, but %w: %+v", err, answer))
		}
	}
	return answer, true
}
