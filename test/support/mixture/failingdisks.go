package mixture

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cpctl/cpctl/test/live"
)

// FailingDisks injects faults into the disks of simulated nodes.
type FailingDisks interface {
	// FailLog lets skip writes or syncs of a node's log succeed, and fails the next one, unless end
	// is called first.
	FailLog(n *live.Node, skip int) (end func())
	// LogHasFailed reports whether that has happened since the node's last start.
	LogHasFailed(n *live.Node) bool
	// SetFree sets the free bytes on a node's disk until end is called.
	SetFree(n *live.Node, free uint64) (end func())
}

// freeBytes are the amounts of space that a nearly full disk may have. They leave room for nothing, for
// votes, for small entries, for a few large ones, and for everything but a leader's ordinary changes.
var freeBytes = []uint64{256 << 10, 1 << 20, 16<<20 + 300<<10, 17 << 20, 48 << 20}

// logFailedExits are the exit codes of a node whose log cannot be written: 13, or 1 while it opens the log.
var logFailedExits = []int{13, 1}

// RunWithFailingDisks is like [Mixture.Run], but clients also write large documents, disks get nearly full,
// and writes of the log fail. A node must then exit, and is restarted as by a service manager.
func (m *Mixture) RunWithFailingDisks(count int, disks FailingDisks) {
	m.t.Helper()
	m.disks, m.largeDocuments = disks, true

	// These faults expect a node to keep running until they stop it, or need room on every disk.
	excluded := []string{"rolling", "join", "leave", "restore", "interrupted restore"}
	kinds := slices.DeleteFunc(slices.Concat(faults, timedFaults), func(f *fault) bool { return slices.Contains(excluded, f.name) })
	kinds = append(kinds,
		&fault{"failing log", 24, time.Second, 8 * time.Second, failLog},
		&fault{"little space", 16, time.Second, 8 * time.Second, limitSpace},
	)
	for m.counted < count {
		m.runPart(m.drawFrom(kinds, 4))
	}
}

// diskVictim returns the node whose disk gets a fault. Within a part, that is usually the same one, so that
// the faults overlap. It is often a leader, which other faults depose.
func (m *Mixture) diskVictim(rng *rand.Rand) *live.Node {
	if m.current.diskVictim == nil {
		m.current.diskVictim = m.leads()
	}
	if m.current.diskVictim != nil && rng.IntN(4) > 0 {
		return m.current.diskVictim
	}
	return m.Nodes[rng.IntN(len(m.Nodes))]
}

func failLog(m *Mixture, p plan) (string, func()) {
	n, skip := m.diskVictim(p.pick), p.pick.IntN(6)
	end := m.disks.FailLog(n, skip)
	return fmt.Sprintf("of %s, after %d calls", n.Name, skip), func() {
		end()
		for deadline := m.now() + live.Patience; m.disks.LogHasFailed(n) && !m.away[n]; {
			if m.now() > deadline {
				m.t.Fatalf("node %s keeps running after a write of its log has failed\n%s", n.Name, n.LogTail())
			}
			m.wait(m.now() + 20*time.Millisecond)
		}
	}
}

// exitedForFailedLog reports whether a node has exited because of [FailingDisks.FailLog].
func (m *Mixture) exitedForFailedLog(n *live.Node) bool {
	return m.disks != nil && n.Deserted() && slices.Contains(logFailedExits, n.ExitCode()) && m.disks.LogHasFailed(n)
}

func limitSpace(m *Mixture, p plan) (string, func()) {
	n, free := m.diskVictim(p.pick), freeBytes[p.pick.IntN(len(freeBytes))]
	return fmt.Sprintf("on %s: %d KiB", n.Name, free>>10), m.disks.SetFree(n, free)
}

// padding returns annotations that make most documents nearly as large as they may be, even
// when compressed. They depend only on value, so that a write of the same value changes nothing.
func padding(value string) map[string]string {
	rng := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(value))), 0))
	length := []int{1, 4096, 4096, 4096}[rng.IntN(4)]
	annotations := map[string]string{}
	for i := range 14 {
		text := make([]byte, length)
		for j := range text {
			text[j] = 'a' + byte(rng.IntN(26))
		}
		annotations[fmt.Sprint("padding-", i)] = string(text)
	}
	return annotations
}
