package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	clientsPerTenant = 10
	clientsPerApply  = 20_000 // one apply accepts at most this many documents
	smallMirrors     = 19
	tenantsPerMirror = 100 // number of tenants that each small mirror follows
	rotators         = 64  // concurrent callers that rotate all keys
	singleRotations  = 50

	stepTimeout = 10 * time.Minute
)

// manyTenants is a cluster of three nodes with many tenants, and its mirrors.
type manyTenants struct {
	*bench
	count   int
	client  *rpc.Client
	address string // the first node's address
	mirrors []*nodes.Process
}

// tenants measures the common operations on a cluster with many tenants. It prints each step as soon
// as it is done.
func (b *bench) tenants(flags *flag.FlagSet) func() error {
	count := flags.Int("tenants", 10_000, "the number of tenants")
	timeout := flags.String("election-timeout", "", "the heartbeat and election timeout of the nodes, for a busy machine")
	filesDir := flags.String("files-dir", "", "where to publish the files, such as a memory file system (default the data directories)")
	return func() error {
		if *count < tenantsPerMirror {
			return fmt.Errorf("-tenants must be at least %d", tenantsPerMirror)
		}
		if *timeout != "" {
			b.Args = []string{"--heartbeat-timeout", *timeout, "--election-timeout", *timeout}
		}
		if *filesDir != "" {
			files, remove, err := nodes.Temporary(*filesDir)
			if err != nil {
				return err
			}
			defer remove()
			defer b.End() // stop the nodes before their files are removed
			b.Files = files
		}
		if err := b.Found(3); err != nil {
			return err
		}
		m := &manyTenants{bench: b, count: *count, client: nodes.Client(b.Nodes...)}
		defer m.client.Close()
		defer func() {
			for _, mirror := range m.mirrors {
				mirror.End()
			}
		}()
		return m.runSteps()
	}
}

func (m *manyTenants) runSteps() error {
	initial, err := m.Status(context.Background())
	if err != nil {
		return err
	}
	m.address = initial.Nodes[0].Address
	archive := filepath.Join(m.Base, "all.tgz")

	const tenant = `{"kind":"tenant","slug":"t%05[1]d","issuer":"https://id.example.com/%[1]d","key_policy":{"alg":"ES256","auto_rotate":true}}`
	steps := []struct {
		name string
		run  func(context.Context) error
	}{
		{"apply the tenants", func(context.Context) error { return m.applyLines(m.count, tenant) }},
		{"wait for their first keys", m.awaitKeys},
		{"apply the clients", m.applyClients},
		{"start a mirror of all tenants", func(context.Context) error { return m.addMirror("--all-tenants") }},
		{"start 19 small mirrors", m.addSmallMirrors},
		{"cluster status", func(context.Context) error { return m.cpctl("cluster", "status") }},
		{"snapshot save", func(context.Context) error { return m.cpctl("snapshot", "save", archive) }},
		{"rotate all keys", m.rotateAll},
		{"rotate 50 keys, one at a time", m.rotateSingly},
		{"restore the earlier keys", func(context.Context) error { return m.cpctl("restore", archive, "--yes") }},
		{"restart a follower", m.restartFollower},
		{"restart the large mirror", m.restartLargeMirror},
		{"idle for 5 seconds", func(context.Context) error { time.Sleep(5 * time.Second); return nil }},
	}
	fmt.Printf(stepFormat, "STEP", "WALL", "NODES CPU", "MIRRORS CPU")
	for _, step := range steps {
		if err := m.measure(step.name, step.run); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return m.printSummary(initial.Term)
}

const stepFormat = "%-30s %10s %12s %12s\n"

// measure runs a step, waits until all nodes and mirrors have published its changes, and prints the
// times.
func (m *manyTenants) measure(name string, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	before := map[*nodes.Process]time.Duration{} // a process that the step starts has no entry
	for _, group := range m.servers() {
		for _, p := range group {
			var err error
			if before[p], err = p.CPU(); err != nil {
				return err
			}
		}
	}
	began := time.Now()

	if err := step(ctx); err != nil {
		return err
	}
	if err := m.awaitPublished(ctx); err != nil {
		return err
	}

	wall := time.Since(began)
	var used [2]time.Duration
	for i, group := range m.servers() {
		for _, p := range group {
			cpu, err := p.CPU()
			if err != nil {
				return err
			}
			used[i] += cpu - before[p]
		}
	}
	fmt.Printf(stepFormat, name, nodes.MS(wall), nodes.MS(used[0]), nodes.MS(used[1]))
	return nil
}

// servers returns the processes of the nodes and those of the mirrors.
func (m *manyTenants) servers() [2][]*nodes.Process {
	var members []*nodes.Process
	for _, n := range m.Nodes {
		members = append(members, n.Process)
	}
	return [2][]*nodes.Process{members, m.mirrors}
}

// printSummary prints the peak memory, and the number of elections since the given term.
func (m *manyTenants) printSummary(term uint64) error {
	for _, p := range []*nodes.Process{m.Nodes[0].Process, m.mirrors[0], m.mirrors[1]} {
		memory, err := p.Memory()
		if err != nil {
			return err
		}
		fmt.Printf("peak memory of %s: %s\n", p.Name, mib(memory.Most))
	}
	status, err := m.Status(context.Background())
	if err != nil {
		return err
	}
	fmt.Println("elections:", status.Term-term)
	return nil
}

func slug(i int) string { return fmt.Sprintf("t%05d", i) }

// cpctl runs a command against the first node.
func (m *manyTenants) cpctl(args ...string) error {
	_, err := nodes.Timed(m.command(args...))
	return err
}

// awaitPublished waits until all nodes and mirrors have published everything that is committed.
func (m *manyTenants) awaitPublished(ctx context.Context) error {
	request := cluster.WaitRequest{AllTenants: true, WaitMS: 5000}
	for {
		answer, err := m.client.Confirmations(ctx, request)
		if err != nil {
			return err
		}
		if answer.Nodes.Confirmed == len(m.Nodes) && answer.Mirrors.Confirmed >= len(m.mirrors) && answer.Mirrors.Pending == 0 {
			return nil
		}
		request.Index = answer.Index
		time.Sleep(50 * time.Millisecond)
	}
}

func (m *manyTenants) awaitKeys(ctx context.Context) error {
	for i := 0; i < m.count && ctx.Err() == nil; {
		if _, err := os.Stat(filepath.Join(m.Nodes[0].Files, "data/keys", slug(i), "keyset.json")); err == nil {
			i++
		} else {
			time.Sleep(50 * time.Millisecond)
		}
	}
	return ctx.Err()
}

func (m *manyTenants) applyClients(context.Context) error {
	file, total := filepath.Join(m.Base, "clients.jsonl"), m.count*clientsPerTenant
	tenantOf := func(client int) string { return slug(client / clientsPerTenant) }
	for first := 0; first < total; first += clientsPerApply {
		if err := writeManifests(file, tenantOf, first, min(clientsPerApply, total-first)); err != nil {
			return err
		}
		if err := m.cpctl("apply", "-f", file); err != nil {
			return err
		}
	}
	return nil
}

// addMirror creates a token with the given flags, and starts a mirror that receives signing keys.
func (m *manyTenants) addMirror(scope ...string) error {
	name := "mirror" + strconv.Itoa(len(m.mirrors))
	create := []string{"token", "create", "--role", "mirror", "--name", name, "--signing-keys", "--out", filepath.Join(m.Base, name+".token")}
	if err := m.cpctl(append(create, scope...)...); err != nil {
		return err
	}
	mirror, err := m.startMirror(name)
	if err == nil {
		m.mirrors = append(m.mirrors, mirror)
	}
	return err
}

func (m *manyTenants) startMirror(name string) (*nodes.Process, error) {
	path := filepath.Join(m.Base, name)
	files := filepath.Join(cmp.Or(m.Files, m.Base), name)
	return m.StartMirror(name, m.address, path+".token", "--keys-dir", path+".keys", "--files-dir", files)
}

// addSmallMirrors starts the small mirrors. Their tenants overlap if there are too few.
func (m *manyTenants) addSmallMirrors(context.Context) error {
	for i := range smallMirrors {
		var scope []string
		for j := range tenantsPerMirror {
			scope = append(scope, "-t", slug((i*tenantsPerMirror+j)%m.count))
		}
		if err := m.addMirror(scope...); err != nil {
			return err
		}
	}
	return nil
}

// rotate activates a tenant's next key immediately.
func (m *manyTenants) rotate(ctx context.Context, tenant int) error {
	_, err := m.client.Write(ctx, &mutation.Request{Op: mutation.OpKeyRotate, Emergency: true, Tenant: slug(tenant), Reason: "benchmark"})
	return err
}

func (m *manyTenants) rotateAll(ctx context.Context) error {
	errs := make([]error, rotators)
	var callers sync.WaitGroup
	for caller := range rotators {
		callers.Go(func() {
			for i := caller; i < m.count && errs[caller] == nil; i += rotators {
				errs[caller] = m.rotate(ctx, i)
			}
		})
	}
	callers.Wait()
	return cmp.Or(errs...)
}

// rotateSingly waits for each rotation to be published, so that none is combined with another.
func (m *manyTenants) rotateSingly(ctx context.Context) error {
	for i := range singleRotations {
		if err := errors.Join(m.rotate(ctx, m.count-1-i), m.awaitPublished(ctx)); err != nil {
			return err
		}
	}
	return nil
}

func (m *manyTenants) restartFollower(ctx context.Context) error {
	_, followers, err := m.Leader(ctx)
	if err != nil {
		return err
	}
	follower := followers[len(followers)-1] // avoid the first node, because a restart would reset its peak memory
	if err := follower.Stop(syscall.SIGTERM); err != nil {
		return err
	}
	return m.Start(follower)
}

func (m *manyTenants) restartLargeMirror(context.Context) error {
	if err := m.mirrors[0].Stop(syscall.SIGTERM); err != nil {
		return err
	}
	mirror, err := m.startMirror(m.mirrors[0].Name)
	if err == nil {
		m.mirrors[0] = mirror
	}
	return err
}
