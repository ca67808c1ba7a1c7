package clusterinfo_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestNodeListUsesEachNodesNewestCertificate(t *testing.T) {
	t.Parallel()
	l := coretest.NewLeader(t)
	now := l.Now()
	end := now + store.Time(1e12)
	for _, c := range []mutation.Certificate{
		{Serial: "0b", Role: "node", Name: "n2", NodeID: "id-2", NotAfter: end, IssuedAt: now + 2, Voter: true},
		{Serial: "0a", Role: "node", Name: "old", NodeID: "id-2", NotAfter: end, IssuedAt: now + 1},
		{Serial: "0c", Role: "reader", Name: "ci", NotAfter: end, IssuedAt: now + 3},
	} {
		l.PutRecord(mutation.SysCert, c)
	}

	nodes := clusterinfo.Nodes(l.Image())
	assert.Len(t, nodes, 2)
	assert.Equal(t, "0b", nodes["id-2"].Serial)
	assert.Equal(t, "n1", nodes[l.ID()].Name)
	members := clusterinfo.Members(raft.Configuration{Servers: []raft.Server{
		{ID: "id-2", Address: clusterinfo.JoinAddress("id-2", "b:1"), Suffrage: raft.Nonvoter},
		{ID: raft.ServerID(l.ID()), Address: clusterinfo.JoinAddress(l.ID(), "a:1")},
	}}, l.Image())
	want := [2]cluster.Member{{ID: l.ID(), Name: "n1", Address: "a:1", Voter: true}, {ID: "id-2", Name: "n2", Address: "b:1"}}
	if len(members) != 2 || [2]cluster.Member(members) != want {
		t.Errorf("the members are %+v, want %+v", members, want)
	}
}

// The key that encrypts new values is listed first.
func TestClusterKeysListsBothKeysDuringARollover(t *testing.T) {
	t.Parallel()
	l := coretest.NewLeader(t)
	old := l.Keys.First()
	key, err := pki.NewClusterKey()
	if err != nil {
		t.Fatal(err)
	}
	name := mutation.KeyName{ID: key.ID(), Check: key.Check()}
	wantKeys := func(when string, want ...string) {
		t.Helper()
		var got []string
		for _, k := range clusterinfo.ClusterKeys(l.Image()) {
			got = append(got, k.ID)
		}
		if strings.Join(got, " ") != strings.Join(want, " ") {
			t.Errorf("%s the keys are %v, want %v", when, got, want)
		}
	}

	wantKeys("before", old.ID())
	l.PutRecord(mutation.SysRekey, mutation.Rekey{Step: mutation.RekeyBegin, Roll: "r", Key: name})
	wantKeys("once it has begun", old.ID(), key.ID())
	l.PutRecord(mutation.SysRekey, mutation.Rekey{Step: mutation.RekeySwitch, Roll: "r", Key: name})
	wantKeys("once the new key seals", key.ID(), old.ID())
}

func TestDecryptingTheCAKeyNeedsTheClusterKey(t *testing.T) {
	t.Parallel()
	l := coretest.NewLeader(t)
	if _, err := clusterinfo.Authority(l.Image(), l.Keys); err != nil {
		t.Error(err)
	}
	if _, err := clusterinfo.Authority(l.Image(), coretest.NewLeader(t).Keys); err == nil {
		t.Error("it opens with the key of another cluster")
	}
	if _, err := clusterinfo.Authority(store.NewImage(), l.Keys); err == nil {
		t.Error("a state without a cluster has one")
	}
}

func TestCheckNodeName(t *testing.T) {
	t.Parallel()
	for name, good := range map[string]bool{
		"n1": true, "web-1.example_org": true, "7": true, strings.Repeat("n", 64): true,
		"": false, "-n1": false, ".n1": false, "n 1": false, "n/1": false, "nö": false, "n\n": false, strings.Repeat("n", 65): false,
	} {
		if err := clusterinfo.CheckNodeName(name); good {
			assert.NoError(t, err, "name %q", name)
		} else {
			assert.ErrorIs(t, err, store.ErrInvalid, "name %q", name)
		}
	}
}

// The test is not parallel, because the other tests would replace the cached records.
func TestNodeListIsCachedUntilACertificateChanges(t *testing.T) {
	l := coretest.NewLeader(t)
	first := clusterinfo.Nodes(l.Image())
	l.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	if reflect.ValueOf(clusterinfo.Nodes(l.Image())).UnsafePointer() != reflect.ValueOf(first).UnsafePointer() {
		t.Error("an unrelated write made Nodes decode the records again")
	}

	before := l.Image()
	l.PutRecord(mutation.SysCert, mutation.Certificate{Serial: "0b", Role: "node", Name: "n2", NodeID: "id-2", NotAfter: l.Now() + store.Time(1e12), IssuedAt: l.Now()})
	if got := clusterinfo.Nodes(l.Image()); got["id-2"].Name != "n2" {
		t.Errorf("a new certificate is missing: %+v", got)
	}
	if got := clusterinfo.Nodes(before); len(got) != 1 {
		t.Errorf("the earlier state has the nodes %+v", got)
	}
}
