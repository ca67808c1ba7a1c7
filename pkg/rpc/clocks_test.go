package rpc

import (
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// A joining node retries after a TLS error that clock skew explains, and exits after
// others.
func TestClockSkewErrorsAreRecognized(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		ca, other := newAuthority(t), newAuthority(t)
		now := time.Now()
		node := func(ca *pki.Authority, name string, from time.Time) pki.Credentials {
			return member(t, ca, access.Node, name, 1, from)
		}

		for _, c := range []struct {
			caseName string
			own      pki.Credentials
			of       pki.Credentials // the server's credentials
			want     bool
		}{
			{
				caseName: "our clock is behind",
				own:      node(ca, "n2", now.Add(30*time.Minute)),
				of:       node(ca, "n1", now),
				want:     true,
			},
			{
				caseName: "the server's certificate is of the future",
				own:      node(ca, "n2", now),
				of:       node(ca, "n1", now.Add(30*time.Minute)),
				want:     true,
			},
			{
				caseName: "another cluster",
				own:      node(ca, "n2", now),
				of:       node(other, "n1", now),
			},
		} {
			p := openPort(t, &fake{leads: true}, c.of, nil, nil)
			err := clientOf(t, &c.own, p.address).Join(soon(t), cluster.AdmitRequest{NodeID: "n2-id"})
			if got := OfClocks(err); err == nil || got != c.want {
				t.Errorf("%s: %v is of clocks: %v, want %v", c.caseName, err, got, c.want)
			}
		}
	})
}
