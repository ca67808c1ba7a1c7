package clitest

import (
	"bytes"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// ThreeNodes is a status that lists the leader n1 and the lost follower n3.
var ThreeNodes = &cluster.Status{
	FormatVersion: "1.0", Kind: "cluster_status", ClusterID: "c1", Leader: "n1", Term: 4, CommitIndex: 10482, CanLose: 1,
	Counts: store.Counts{Tenants: 128, Clients: 1904, Scopes: 700, Keys: 256},
	Nodes: []cluster.NodeStatus{
		{Name: "n1", ID: "id1", Address: "10.0.0.1:7700", Role: "leader", State: "alive", AppliedIndex: 10482},
		{Name: "n3", ID: "id3", Address: "10.0.0.3:7700", Role: "follower", State: "lost", Lag: 312, LastContactMS: 41_000},
	},
}

// EmptyArchive returns an archive of an empty state.
func EmptyArchive(t *testing.T) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := snapshot.Write(&b, store.NewImage(), "c1"); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// AuthenticArchive is like [EmptyArchive], but has an HMAC, which a [Fake] accepts.
func AuthenticArchive(t *testing.T, clusterID string) []byte {
	t.Helper()
	var b bytes.Buffer
	key, err := pki.NewClusterKey()
	if err == nil {
		_, err = snapshot.WriteAuthenticated(&b, store.NewImage(), clusterID, key)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}
