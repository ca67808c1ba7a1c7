package fsm

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/store"
)

// BenchmarkHeld measures the memory that the state retains per client: its document,
// its index entries and its request record. Each object adds to the cost of garbage
// collection.
func BenchmarkHeld(b *testing.B) {
	f := New(Config{Image: store.NewImage(), ClusterID: func() string { return cluster }, Files: nowhere{},
		Commit: func(publish.Committed) error { return nil }, Stop: func(err error) { b.Error(err) }})
	const tenants = 100
	index := uint64(0)
	for i := range tenants {
		index++
		f.Apply(tenantEntry(b, index, fmt.Sprintf("t%d", i)))
		index++
		f.Apply(scopeEntry(b, index, fmt.Sprintf("t%d", i), "openid"))
	}

	live := func() (m runtime.MemStats) {
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m
	}
	before, clients, size := live(), 0, 0
	for b.Loop() {
		commands := make([]mutation.Command, 64)
		for i := range commands {
			clients++
			commands[i] = clientCommand(b, fmt.Sprintf("t%d", clients%tenants), clients)
			size += len(commands[i].Mutations[0].Payload)
		}
		index++
		outcome := f.ApplyBatch([]*raft.Log{entry(index, commands...)})[0].(*Outcome)
		if refusal := outcome.Results[0].Refusal; refusal != nil {
			b.Fatalf("entry %d was refused: %v", index, refusal)
		}
	}
	after := live()
	if n := f.Image().Counts().Clients; n != clients {
		b.Fatalf("%d clients, want %d", n, clients)
	}
	begun := time.Now()
	runtime.GC()
	b.ReportMetric(float64(time.Since(begun).Nanoseconds())/float64(clients), "ns-to-mark/client")
	b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(clients), "B-held/client")
	b.ReportMetric(float64(after.HeapObjects-before.HeapObjects)/float64(clients), "objects-held/client")
	b.ReportMetric(float64(size)/float64(clients), "B-document/client")
	runtime.KeepAlive(f)
}

// scopeEntry returns an entry that creates a scope.
func scopeEntry(b *testing.B, index uint64, tenant, name string) *raft.Log {
	b.Helper()
	s, err := store.CompleteScope(nil, tenant, name, []byte("{}"))
	if err != nil {
		b.Fatal(err)
	}
	at := store.Time(1_767_607_200_000_000 + index)
	s.UID, s.Meta = cluster, store.Meta{CreatedAt: at, UpdatedAt: at, UpdatedBy: "system"}
	return entry(index, mutation.Command{
		ID:    fmt.Sprintf("s%d", index),
		Op:    "scope.create",
		Actor: "system",
		Time:  at,
		Level: 1,
		Mutations: []mutation.Mutation{{
			Kind:    mutation.ScopeCreate,
			Tenant:  tenant,
			Name:    name,
			Payload: store.Encode(s),
		}},
	})
}

// clientCommand returns a command that creates a numbered client.
func clientCommand(b *testing.B, tenant string, number int) mutation.Command {
	b.Helper()
	id := fmt.Sprintf("client-%08d", number)
	c, err := store.CompleteClient(nil, tenant, id, fmt.Appendf(nil, `{"client_name":"Application %[1]d of the customer portal",
		"description":"Signs customers in, and shows them their orders and invoices.","token_endpoint_auth_method":"none",
		"redirect_uris":["https://app-%[1]d.customers.example.com/oauth/callback","https://app-%[1]d.customers.example.com/signin-oidc"],
		"grant_types":["authorization_code","refresh_token"],"contacts":["owner-%[1]d@example.com"]}`, number))
	if err != nil {
		b.Fatal(err)
	}
	at := store.Time(1_767_607_200_000_000 + number)
	c.UID, c.Meta = cluster, store.Meta{CreatedAt: at, UpdatedAt: at, UpdatedBy: "system"}
	return mutation.Command{
		ID:    fmt.Sprintf("0197%04x-%04x-7%03x-8000-%012x", number>>16, number&0xffff, number%4096, number),
		Op:    "client.create",
		Actor: "system",
		Time:  at,
		Level: 1,
		Mutations: []mutation.Mutation{{
			Kind:    mutation.ClientCreate,
			Tenant:  tenant,
			Name:    id,
			Payload: store.Encode(c),
		}},
	}
}
