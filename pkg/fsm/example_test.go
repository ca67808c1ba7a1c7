package fsm_test

import (
	"fmt"
	"log"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/fsm"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// The state machine runs without a Raft server, a network or a disk. This example plays the part of Raft: it
// applies a log entry, takes a snapshot, and restores the snapshot into a second state machine.
func Example() {
	// The leader puts the complete document into the command, so applying it needs no clock and no randomness.
	tenant, err := store.CompleteTenant(nil, []byte(`{"slug": "acme"}`))
	check(err)
	tenant.UID, tenant.UpdatedBy = "01890a5d-ac96-774b-bcce-b302099a8057", "operator/ana"
	document := store.Encode(tenant)
	command := mutation.AppendCommand(nil, &mutation.Command{
		Op: "tenant.create", Actor: "operator/ana", Level: 1,
		Mutations: []mutation.Mutation{{Kind: mutation.TenantCreate, Tenant: "acme", Payload: document}},
	})

	// The state machine trusts the leader, so check a command before it enters the log. Package leader does
	// all of this for you.
	_, err = store.DecodeDoc(store.TenantPath("acme"), document)
	check(err)
	check(mutation.Readable(command))

	leader := fsm.New(fsm.Config{})
	outcome := leader.Apply(&raft.Log{Index: 1, Term: 1, Data: mutation.EncodeEntry([][]byte{command})}).(*fsm.Outcome)
	fmt.Println("changed:", outcome.Results[0].Names)

	// A snapshot is a tar.gz of the documents.
	snapshot, err := leader.Snapshot()
	check(err)
	defer snapshot.Release()
	snapshots := raft.NewInmemSnapshotStore()
	sink, err := snapshots.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 0, nil)
	check(err)
	check(snapshot.Persist(sink))

	follower := fsm.New(fsm.Config{})
	_, archive, err := snapshots.Open(sink.ID())
	check(err)
	check(follower.Restore(archive))
	fmt.Println("restored tenants:", follower.Image().Counts().Tenants)
	fmt.Println("same state:", follower.Image().StateDigest() == leader.Image().StateDigest())
	// Output:
	// changed: [tenant/acme]
	// restored tenants: 1
	// same state: true
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
