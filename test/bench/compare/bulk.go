package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// The operations on a whole state.
const (
	opSave       = "snapshot save"
	opInspect    = "snapshot inspect"
	opRestoreFew = "restore, 100 changed"
	opRestoreAll = "restore, all changed"
	opRebuild    = "rebuild and start"
	opRestart    = "restart"
	opJoin       = "join by snapshot"
	opList       = "client list -A"
	opExport     = "export"
	opDiff       = "diff, none changed"
	opApply      = "apply, all changed"

	opDiffDirectory  = "diff of a directory, repeated"
	opApplyDirectory = "apply of a directory, 1 changed"
)

// The operations that only -only output measures.
const (
	opListJSON     = "client list -A -o json"
	opListYAML     = "client list -A -o yaml"
	opExportJSON   = "export -o json"
	opExportNew    = "export --out, all new"
	opExportSame   = "export --out, none changed"
	opSnapshotDiff = "snapshot diff, 100 changed"
)

// bulkOperations is the order of the report's rows.
var bulkOperations = []string{
	opSave, opInspect, opRestoreFew, opRestoreAll, opRebuild, opRestart, opJoin,
	opList, opListJSON, opListYAML, opExport, opExportJSON, opExportNew, opExportSame, opSnapshotDiff,
	opDiff, opDiffDirectory, opApplyDirectory, opApply,
}

// cost is what one operation took.
type cost struct {
	wall time.Duration
	cpu  time.Duration // of all processes, until the servers are idle again
	peak float64       // resident bytes of the largest process
}

// bulkSystem is one side of the comparison.
type bulkSystem struct {
	name  string
	turn  func(*meter) // runs each operation that the system has
	costs map[string][]cost
}

// bulk measures the operations on a whole state, or for -only output, the commands that print it. Only one
// system runs at a time, and every other round is in reverse order.
func (p plan) bulk(base string) error {
	ours, err := nodes.Build(base, "")
	if err != nil {
		return err
	}
	once := filepath.Join(base, "once")
	if err := build(".", once, "./once"); err != nil {
		return err
	}
	state, err := loadBulkState(filepath.Join(cmp.Or(p.archives, base), fmt.Sprint("state-", p.size)), cmp.Or(p.other, ours.Binary), p.size)
	if err != nil {
		return err
	}
	fs, err := fileSystem(base)
	if err != nil {
		return err
	}

	var systems []bulkSystem
	add := func(name string, turn func(*meter)) {
		systems = append(systems, bulkSystem{name, turn, map[string][]cost{}})
	}
	onlyOutput := p.kinds[0] == "output"
	cpctlTurn := state.cpctlTurn
	if onlyOutput {
		cpctlTurn = state.outputTurn
	}
	add("cpctl", func(m *meter) { cpctlTurn(m, ours.Binary) })
	if p.other != "" {
		add("other", func(m *meter) { cpctlTurn(m, p.other) })
	}
	if !onlyOutput {
		if p.etcd != "" {
			add("etcd", func(m *meter) { state.etcdTurn(m, p.etcd) })
		}
		add("tar", state.tarTurn)
	}

	for round := range p.pairs {
		for _, s := range inTurn(systems, round) {
			m := &meter{once: once, dir: filepath.Join(base, fmt.Sprint(s.name, round)), costs: s.costs}
			m.err = os.Mkdir(m.dir, 0o700)
			s.turn(m)
			for _, server := range m.servers {
				server.End()
			}
			if fs == "tmpfs" { // on a disk, deleting many files would slow down the next turn
				m.do(func() error { return os.RemoveAll(m.dir) })
			}
			if m.err != nil {
				return fmt.Errorf("%s: %w", s.name, m.err)
			}
		}
		fmt.Fprintf(os.Stderr, "round %d of %d is done\n", round+1, p.pairs)
	}

	fmt.Printf("%d clients, one voter, %s, medians of %d turns; a ratio is cpctl divided by the row, with its range\n", p.size, fs, p.pairs)
	return printBulk(systems)
}

func printBulk(systems []bulkSystem) error {
	table := nodes.NewTable(0)
	table.Line("operation", "system", "wall, s", "ratio", "CPU, s", "ratio", "peak, MiB", "ratio")
	columns := []func(cost) float64{
		func(c cost) float64 { return c.wall.Seconds() },
		func(c cost) float64 { return c.cpu.Seconds() },
		func(c cost) float64 { return c.peak / (1 << 20) },
	}
	for _, op := range bulkOperations {
		for i, s := range systems {
			if s.costs[op] == nil {
				continue
			}
			cells := []any{op, s.name}
			for _, of := range columns {
				ratios := ""
				if i > 0 {
					ratios = ratioRange(each(systems[0].costs[op], of), each(s.costs[op], of))
				}
				cells = append(cells, fmt.Sprintf("%.2f", median(s.costs[op], of)), ratios)
			}
			table.Line(cells...)
		}
	}
	return table.Print(os.Stdout)
}

// ratioRange formats the median and the range of us[i]/them[i].
func ratioRange(us, them []float64) string {
	var ratios []float64
	for i := range us {
		ratios = append(ratios, us[i]/them[i])
	}
	return medianRange(ratios)
}

func medianRange(all []float64) string {
	return fmt.Sprintf("%.2f (%.2f-%.2f)", nodes.Median(all), slices.Min(all), slices.Max(all))
}

// A meter runs the processes of one turn, and records their costs. After the first error, it does nothing.
type meter struct {
	once    string // the binary that measures a command
	dir     string
	servers []*nodes.Process
	current cost
	costs   map[string][]cost
	err     error

	// commandPeakOnly omits the servers from the peak memory, because they would hide a smaller command.
	commandPeakOnly bool
}

func (m *meter) path(name string) string { return filepath.Join(m.dir, name) }

func (m *meter) do(step func() error) {
	if m.err == nil {
		m.err = step()
	}
}

// measure records the cost of work, which may run commands and start servers.
func (m *meter) measure(op string, work func()) {
	before := m.cpuWhenIdle()
	for _, server := range m.servers {
		m.do(server.ResetPeak)
	}

	m.current = cost{}
	began := time.Now()
	work()
	m.current.wall = time.Since(began)

	m.current.cpu += m.cpuWhenIdle() - before
	if !m.commandPeakOnly {
		for _, server := range m.servers {
			m.do(func() error {
				memory, err := server.Memory()
				m.current.peak = max(m.current.peak, float64(memory.Most))
				return err
			})
		}
	}
	m.costs[op] = append(m.costs[op], m.current)
}

// cpuWhenIdle waits until the servers use less than a fifth of a core, and returns their total CPU time.
func (m *meter) cpuWhenIdle() (used time.Duration) {
	const window = 30 * time.Millisecond
	if len(m.servers) == 0 {
		return 0
	}
	m.until(func() (err error) {
		before, beforeErr := nodes.CPU(m.servers...)
		time.Sleep(window)
		used, err = nodes.CPU(m.servers...)
		if used-before > window/5 {
			return errors.New("the servers do not become idle")
		}
		return errors.Join(beforeErr, err)
	})
	return used
}

// run runs a command, and discards its output.
func (m *meter) run(words ...string) {
	m.do(func() error {
		p, err := measured(m.once, words)
		m.current.cpu += p.cpu
		m.current.peak = max(m.current.peak, p.most*1e6)
		return err
	})
}

func (m *meter) start(name string, words ...string) {
	m.do(func() error {
		server, out, err := nodes.Launch(name, m.path(name+".log"), nil, words...)
		if err == nil {
			go io.Copy(io.Discard, out)
			m.servers = append(m.servers, server)
		}
		return err
	})
}

// stop stops the server that was started last, unless it has exited.
func (m *meter) stop(signal os.Signal) {
	m.do(func() error {
		last := len(m.servers) - 1
		if err := m.servers[last].Stop(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return err
		}
		m.servers = m.servers[:last]
		return nil
	})
}

func (m *meter) until(check func() error) { m.do(func() error { return until(check) }) }

// until polls until check succeeds. After a timeout, it returns the last error.
func until(check func() error) error {
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		if err := check(); err == nil || time.Since(began) > nodes.Patience {
			return err
		}
	}
}
