package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
	"github.com/cpctl/cpctl/test/support/loopback"
)

// heapRun measures the memory of one node and its mirror while all clients change.
type heapRun struct {
	*bench
	limitMiB int

	node                       *nodes.Node
	mirror                     *nodes.Process
	nodeMonitor, mirrorMonitor string // values of --http
	changes                    int    // number of applies so far
}

// changeCost is what one apply costs.
type changeCost struct {
	nodePeak, mirrorPeak int64 // anonymous memory in bytes, which is what the kernel kills a process for
	nodeCPU              time.Duration
}

// heap restarts a node and its mirror, and changes all clients. It does that without a memory limit, and again with
// one. GOMEMLIMIT imitates the limit, with the 90% that cpctl takes from a cgroup.
func (b *bench) heap(flags *flag.FlagSet) func() error {
	h := &heapRun{bench: b, nodeMonitor: loopback.Host() + ":7780", mirrorMonitor: loopback.Host() + ":7781"}
	flags.IntVar(&b.clients, "clients", 20_000, "number of OAuth clients")
	flags.IntVar(&h.limitMiB, "limit", 256, "the node's imitated memory limit in MiB")
	return h.run
}

func (h *heapRun) run() error {
	defer h.endMirror()
	if err := h.populate(); err != nil {
		return err
	}
	table := nodes.NewTable(0)
	table.Line("LIMIT", "NODE PEAK", "NODE CPU", "NODE HEAP AFTERWARD", "MIRROR PEAK", "MIRROR HEAP AFTERWARD")
	for _, round := range []struct{ limit, gomemlimit string }{
		{limit: "none"},
		{limit: fmt.Sprint(h.limitMiB, " MiB"), gomemlimit: fmt.Sprint(h.limitMiB << 20 / 10 * 9)},
	} {
		h.Wrapper = []string{"env", "GOMEMLIMIT=" + round.gomemlimit}
		if err := h.restart(); err != nil {
			return err
		}
		cost, err := h.changeAll()
		if err != nil {
			return err
		}
		heaps, err := liveHeaps(h.nodeMonitor, h.mirrorMonitor)
		if err != nil {
			return err
		}
		table.Line(round.limit, mib(cost.nodePeak), nodes.MS(cost.nodeCPU), mib(heaps[0]),
			mib(cost.mirrorPeak), mib(heaps[1]))
	}
	return table.Print(os.Stdout)
}

// populate starts the node and the mirror, and creates the clients.
func (h *heapRun) populate() error {
	h.Args = append(h.Args, "--http", h.nodeMonitor)
	if err := h.Found(1); err != nil {
		return err
	}
	h.node = h.Nodes[0]
	for i := range nodes.Tenants {
		quota := fmt.Sprint("quotas.max_clients=", h.clients)
		if err := h.cpctl("tenant", "create", nodes.Tenant(i), "--set", quota); err != nil {
			return err
		}
	}
	err := h.cpctl("token", "create", "--role", "mirror", "--name", "mirror", "--all-tenants", "--out", h.tokenFile())
	if err != nil {
		return err
	}
	if err := h.startMirror(); err != nil {
		return err
	}
	_, err = h.changeAll()
	return err
}

func (h *heapRun) cpctl(args ...string) error {
	args = append([]string{"-s", h.node.Server(), "--timeout", "10m"}, args...)
	_, err := nodes.Timed(exec.Command(h.Binary, args...))
	return err
}

func (h *heapRun) tokenFile() string { return filepath.Join(h.Base, "mirror.token") }

func (h *heapRun) startMirror() (err error) {
	h.mirror, err = h.StartMirror("mirror", h.node.Address, h.tokenFile(), "--http", h.mirrorMonitor)
	return err
}

func (h *heapRun) endMirror() {
	if h.mirror != nil {
		h.mirror.End()
	}
}

func (h *heapRun) restart() error {
	if err := errors.Join(h.mirror.Stop(syscall.SIGTERM), h.node.Stop(syscall.SIGTERM)); err != nil {
		return err
	}
	if err := h.Start(h.node); err != nil {
		return err
	}
	if _, _, err := h.leader(); err != nil {
		return err
	}
	return h.startMirror()
}

// changeAll gives every client a new description in one apply, and waits for the mirror.
func (h *heapRun) changeAll() (cost changeCost, err error) {
	file := filepath.Join(h.Base, "clients.jsonl")
	if err := writeManifests(file, nodes.Tenant, 0, h.clients); err != nil {
		return cost, err
	}
	manifests, err := os.ReadFile(file)
	if err != nil {
		return cost, err
	}
	h.changes++
	const field = `"description":"`
	manifests = bytes.ReplaceAll(manifests, []byte(field), fmt.Append(nil, field, h.changes))
	if err := os.WriteFile(file, manifests, 0o600); err != nil {
		return cost, err
	}

	before, err := h.node.CPU()
	if err != nil {
		return cost, err
	}
	applied := make(chan error, 1)
	go func() { applied <- h.cpctl("apply", "-f", file, "--wait") }()
	for { // the kernel records only the peak of all resident memory
		node, nodeErr := h.node.Memory()
		mirror, mirrorErr := h.mirror.Memory()
		if err := errors.Join(nodeErr, mirrorErr); err != nil {
			return cost, err
		}
		cost.nodePeak = max(cost.nodePeak, node.Anonymous)
		cost.mirrorPeak = max(cost.mirrorPeak, mirror.Anonymous)
		select {
		case applyErr := <-applied:
			after, err := h.node.CPU()
			cost.nodeCPU = after - before
			return cost, errors.Join(applyErr, err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// liveHeaps returns the heap sizes of servers that have just become idle. Each soon forces a garbage collection.
// If it has already done so, the runtime's periodic one serves instead.
func liveHeaps(monitors ...string) ([]int64, error) {
	const forced = "go_gc_forced_count"
	deadline := time.Now().Add(collectAtEnd)
	before := map[string]int64{}
	for _, monitor := range monitors {
		count, err := readMetric(monitor, forced)
		if err != nil {
			return nil, err
		}
		before[monitor] = count
	}

	var heaps []int64
	for _, monitor := range monitors {
		for count := before[monitor]; count == before[monitor] && time.Now().Before(deadline); {
			time.Sleep(2 * time.Second)
			var err error
			if count, err = readMetric(monitor, forced); err != nil {
				return nil, err
			}
		}
		time.Sleep(2 * time.Second) // the sweep follows the collection, and metrics are cached for a second
		heap, err := readMetric(monitor, "go_memstats_heap_alloc_bytes")
		if err != nil {
			return nil, err
		}
		heaps = append(heaps, heap)
	}
	return heaps, nil
}

func readMetric(monitor, name string) (int64, error) {
	response, err := http.Get("http://" + monitor + "/metrics")
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	match := regexp.MustCompile(`(?m)^` + name + ` (\d+)$`).FindSubmatch(body)
	if match == nil {
		return 0, fmt.Errorf("%s does not serve the metric %s", monitor, name)
	}
	return strconv.ParseInt(string(match[1]), 10, 64)
}
