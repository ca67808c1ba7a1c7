package rpc

import (
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc/internal/server"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A rekey takes several calls. Later calls use the rollover ID from the first
// response.
func TestRekeyContinuesUntilDone(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		responses := []*cluster.Rekeyed{
			{Roll: "another's", Phase: "begun", Waiting: []string{"n2 does not answer"}},
			nil, // this call fails because the leader changes
			{Roll: "another's", Phase: "switched", Values: 7},
			{Roll: "another's", Phase: "retired", Values: 9, Done: true},
		}
		f := &fake{leads: true}
		f.rekey = func(string) (*cluster.Rekeyed, error) {
			r := responses[0]
			responses = responses[1:]
			if r == nil {
				return nil, store.Errorf(store.CodeUnknown, "leadership was lost")
			}
			return r, nil
		}
		c, _ := serveFake(t, f)
		var phases []string
		r, err := c.Rekey(soon(t), func(r *cluster.Rekeyed) { phases = append(phases, r.Phase) })
		if err != nil || r.Values != 9 || !r.Done {
			t.Fatalf("%+v, %v", r, err)
		}
		if !slices.Equal(phases, []string{"begun", "switched"}) {
			t.Errorf("reported %v", phases)
		}
		if len(f.rolls) != 4 || f.rolls[0] == "" || f.rolls[0] == "another's" || !slices.Equal(f.rolls[1:], []string{"another's", "another's", "another's"}) {
			t.Errorf("asked for %v", f.rolls)
		}
	})
}

func TestRekeyTimeoutNamesWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{leads: true, rekey: func(roll string) (*cluster.Rekeyed, error) {
			time.Sleep(20 * time.Millisecond) // a real leader also waits before it responds
			return &cluster.Rekeyed{Roll: roll, Phase: "begun", KeyID: "4ew", Waiting: []string{"n3 does not answer"}}, nil
		}}
		c, _ := serveFake(t, f)
		_, err := c.Rekey(within(t, 200*time.Millisecond), nil)
		var e *store.Error
		if !errors.As(err, &e) || e.Code != store.CodeUnavailable || !strings.Contains(e.Message, "n3 does not answer") || !strings.Contains(e.Hint, "cpctl cluster rekey") {
			t.Errorf("err = %v", err)
		}
	})
}

// The cluster key is not served on the socket, nor over TLS to users of any role.
func TestOnlyNodesGetTheClusterKey(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{leads: true, cluster: []byte("cpctl-cluster-key-1:SECRET:1\n")}
		c, _ := serveFake(t, f)
		conn, _, err := c.connection(soon(t), false)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := wire.Do[cluster.ClusterKeyRequest, *cluster.ClusterKeyAnswer](soon(t), conn, "Peer.ClusterKey", nil, cluster.ClusterKeyRequest{KeyID: "1"}); err == nil || !strings.Contains(err.Error(), "can't find service") {
			t.Errorf("the socket gives the cluster key away: %v", err)
		}
		if _, err := wire.Do[cluster.ClusterKeyRequest, *cluster.ClusterKeyAnswer](soon(t), conn, "Cluster.ClusterKey", nil, cluster.ClusterKeyRequest{KeyID: "1"}); err == nil {
			t.Error("operators may ask for the cluster key")
		}
		s := serverOf(f)
		for role, may := range map[access.Role]bool{access.Node: true, access.Admin: false, access.Operator: false, access.Reader: false, "": false} {
			call := callFrom(access.Actor{Role: role}, nil, cluster.ClusterKeyRequest{KeyID: "1"})
			var reply wire.Reply[*cluster.ClusterKeyAnswer]
			server.Calls["Peer.ClusterKey"].Serve(s, call, &reply)
			if got := reply.Err == nil && len(reply.Value.Key) > 0; got != may || !got && !errors.Is(reply.Err, store.ErrDenied) {
				t.Errorf("role %q gets it: %v (%v), want %v", role, got, reply.Err, may)
			}
		}
	})
}

func TestClusterKeyIsWipedFromBuffers(t *testing.T) {
	t.Parallel()
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	sent := &wire.Reply[*cluster.ClusterKeyAnswer]{Value: &cluster.ClusterKeyAnswer{Key: []byte("SECRET")}}
	failed := make(chan error, 1)
	go func() { failed <- wire.NewCodec(near, nil).WriteFrame(1, "", sent) }()
	c := wire.NewCodec(far, nil)
	_, _, err := c.ReadFrame()
	var got wire.Reply[*cluster.ClusterKeyAnswer]
	if err := errors.Join(err, wire.ClientCodec{Codec: c}.ReadResponseBody(&got), <-failed); err != nil {
		t.Fatal(err)
	}
	if string(got.Value.Key) != "SECRET" || !blank(c.Body) || !blank(sent.Value.Key) {
		t.Errorf("received %q, left in the frame %q, left with the sender %q", got.Value.Key, c.Body, sent.Value.Key)
	}
}

func TestStatusFlagsAMemberWithoutTheClusterKey(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		f := &fake{leads: true, at: []cluster.Progress{{Name: "n1", ID: "id-1", KeyLess: true}}}
		c, _ := serveFake(t, f)
		st, err := c.Status(soon(t))
		if err != nil || st.Nodes[0].State != "degraded" || st.Nodes[0].Reason != "cluster_key" {
			t.Errorf("%+v, %v", st, err)
		}
	})
}

func TestStatusShowsAnUnfinishedRekey(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		tx := store.NewImage().Begin()
		if err := tx.PutSystem(applier.RekeyPath, mutation.Rollover{Phase: mutation.RollSwitched}); err != nil {
			t.Fatal(err)
		}
		img, _ := tx.Freeze(5, 1)
		c, _ := serveFake(t, &fake{leads: true, img: img})
		if st, err := c.Status(soon(t)); err != nil || st.Rekey != "switched" {
			t.Errorf("%+v, %v", st, err)
		}
	})
}
