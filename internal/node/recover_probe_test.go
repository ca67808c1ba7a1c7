package node

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// probeMembers probes the members listed in a directory, and describes those
// that respond.
func probeMembers(t *testing.T, s *recovery.Survivor, dial func(context.Context, string) (net.Conn, error)) (*recovery.Outlook, string) {
	t.Helper()
	o, err := recovery.ChooseSurvivor([]*recovery.Survivor{s})
	if err != nil {
		t.Fatal(err)
	}
	o.Ask(t.Context(), s, dial)
	who := ""
	for _, a := range o.Answers {
		who += fmt.Sprintf("%s at %s of %d;", a.Name, a.Address, a.Generation)
	}
	return o, who
}

// When one member is down, the running ones are found from its directory, with or
// without credentials, and the directory is not modified.
func TestRecoverFindsRunningMembers(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, other := newTrio(t, "n1", "n2", "n3"), newTrio(t, "n1")
		a1, a2, stranger := c.nodes["n1"].Address(), c.nodes["n2"].Address(), other.nodes["n1"].Address()
		c.close("n3")
		dir := c.dirs["n3"]
		before := dirContents(t, dir)
		s := survey(t, dir)
		both := fmt.Sprintf("n1 at %s of 1;n2 at %s of 1;", a1, a2)
		found, responders := probeMembers(t, s, c.dial)
		assert.Equal(t, both, responders)
		assert.True(t, found.Lives(), "Lives")
		assert.Nil(t, found.Later(), "Later")
		if dirContents(t, dir) != before {
			t.Error("asking changed the directory")
		}
		bare := copyDir(t, dir)
		if err := os.RemoveAll(filepath.Join(bare, "tls")); err != nil {
			t.Fatal(err)
		}
		if _, who := probeMembers(t, survey(t, bare), c.dial); who != both {
			t.Errorf("without credentials %q answer, want %q", who, both)
		}
		// One address belongs to another cluster, and the other never responds.
		hangs := func(ctx context.Context, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if o, who := probeMembers(t, s, func(ctx context.Context, address string) (net.Conn, error) {
			if address == a1 {
				return c.dial(ctx, stranger)
			}
			return hangs(ctx, address)
		}); who != "" || o.Lives() {
			t.Errorf("%q answer, and nobody is there", who)
		}
		begun := time.Now()
		probeMembers(t, s, hangs)
		if took := time.Since(begun); took >= 4*time.Second {
			t.Errorf("probing took %v, so it was not concurrent", took)
		}
	})
}

func TestRecoverDetectsAnAlreadyRecoveredCluster(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c, _ := lostTrio(t)
		s := survey(t, c.dirs["n3"])
		if _, err := s.Recover(time.Now()); err != nil {
			t.Fatal(err)
		}
		s.Close()
		n3 := c.open("n3", false)
		c.leader()
		want := fmt.Sprintf("n3 at %s of 2;", n3.Address())
		if o, who := probeMembers(t, survey(t, c.dirs["n2"]), c.dial); who != want || o.Later() == nil {
			t.Errorf("%q answer, want %q", who, want)
		}
	})
}
