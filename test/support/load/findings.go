package load

import (
	"fmt"
	"strings"
	"sync"
)

// Breach is a kind of consistency violation.
type Breach int

const (
	Lost     Breach = iota // an acknowledged write is missing
	Doubled                // a write took effect twice, or an unacknowledged one did
	Torn                   // files are incomplete or inconsistent with each other
	Backward               // a reader saw an older state than before
	Wrong                  // a response is impossible for its request
	breaches
)

func (b Breach) String() string {
	return [...]string{"lost", "doubled", "torn", "backward", "wrong"}[b]
}

// maxDetails is the number of findings whose text is kept.
const maxDetails = 20

// Findings collects consistency violations. It is safe for concurrent use.
type Findings struct {
	mu      sync.Mutex
	count   [breaches]int
	details []string
	moment  string // the latest fault, as in "kill 17 of n2"
}

// Add notes a finding.
func (f *Findings) Add(b Breach, format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()

	f.count[b]++
	if len(f.details) == maxDetails {
		return
	}

	what := b.String() + ": "
	if f.moment != "" {
		what = fmt.Sprintf("%s, after %s: ", b, f.moment)
	}
	f.details = append(f.details, what+fmt.Sprintf(format, args...))
}

// After records the latest fault, which later findings mention.
func (f *Findings) After(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.moment = fmt.Sprintf(format, args...)
}

// Moment returns the description that was last passed to [Findings.After].
func (f *Findings) Moment() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.moment
}

// Total is the number of findings.
func (f *Findings) Total() (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, count := range f.count {
		n += count
	}
	return n
}

// String counts the findings of each kind.
func (f *Findings) String() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var parts []string
	for b, n := range f.count {
		parts = append(parts, fmt.Sprintf("%s %d", Breach(b), n))
	}
	return strings.Join(parts, ", ")
}

// Details returns the first findings, one per line.
func (f *Findings) Details() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return strings.Join(f.details, "\n")
}
