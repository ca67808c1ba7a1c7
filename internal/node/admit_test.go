package node

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"uuid"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// Adding an unreachable voter would cost a single-node cluster its quorum for good. A
// node is therefore dialed and identified by its certificate before it is admitted.
func TestJoinIsRefusedForAnUnreachableAddress(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		csr, _, err := pki.NewCSR("n2")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		id := uuid.New().String()
		enroll := cluster.EnrolRequest{NodeID: id, Name: "n2", CSR: csr, Voter: true, Level: mutation.Level}
		if _, err := c.leader().Issuer.Enrol(ctx, enroll, access.Local("0")); err != nil {
			t.Fatal(err)
		}
		founder := c.leader().Members()
		for i, address := range []string{
			"127.0.0.1:1",      // nothing listens there
			founder[0].Address, // another node listens there
			"n2.invalid:7700",  // no such host
			"127.0.0.1",        // no port
			"",
		} {
			err := c.leader().MemberSet.Admit(ctx, cluster.AdmitRequest{NodeID: id, Address: address, Level: mutation.Level})
			if !errors.Is(err, store.ErrUnavailable) {
				t.Errorf("admitted at %q: %v, want %s", address, err, store.CodeUnavailable)
			}
			if got := c.leader().Members(); len(got) != 1 || got[0] != founder[0] {
				t.Fatalf("after an address %q the members are %+v, want %+v", address, got, founder)
			}
			c.must(tenantNamed(fmt.Sprintf("still-%d", i)))
		}
		err = c.leader().MemberSet.Admit(ctx, cluster.AdmitRequest{NodeID: uuid.New().String(), Address: founder[0].Address})
		if !errors.Is(err, store.ErrDenied) {
			t.Errorf("a node without a certificate is admitted: %v", err)
		}
	})
}
