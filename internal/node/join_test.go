package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

// tokenJoiner enrolls a node with a token, and can drop responses.
type tokenJoiner struct {
	*trio
	token  pki.Token
	lost   int // number of Enrol responses to drop
	asked  []cluster.EnrolRequest
	denied bool // if set, Admit fails
}

var errLost = errors.New("the answer was lost, and the power as well")

func (d *tokenJoiner) Enrol(ctx context.Context, req cluster.EnrolRequest) (*cluster.Enrolment, error) {
	req.Token, req.Secret = d.token.ID, d.token.Secret[:]
	d.asked = append(d.asked, req)
	e, err := d.leader().Issuer.Enrol(ctx, req, access.Newcomer(req.Token, ""))
	if d.lost > 0 && err == nil {
		d.lost--
		return nil, errLost
	}
	return e, err
}

func (d *tokenJoiner) Ready() error { return nil }

func (d *tokenJoiner) Admit(ctx context.Context, req cluster.AdmitRequest, own pki.Credentials) error {
	if d.denied {
		return store.Errorf(store.CodeDenied, "no")
	}
	if id, err := own.Identity(); err != nil || id.NodeID != req.NodeID {
		return store.Errorf(store.CodeDenied, "asked as %s, %v", id, err)
	}
	return d.trio.Admit(ctx, req, own)
}

func (d *tokenJoiner) config(dir string) Config {
	return Config{
		Dir:    dir,
		Name:   "n2",
		Listen: "127.0.0.1:0",
		Log:    slog.New(slog.DiscardHandler),
		Join:   d,
		Stop:   func(error) {},
	}
}

func TestJoinKeepsTheTokenIfThePortIsInUse(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	c := newTrio(t, "n1")
	d := &tokenJoiner{trio: c, token: c.makeToken(access.Node, "n2", "")}
	cfg := d.config(filepath.Join(t.TempDir(), "n2"))
	cfg.Listen = taken.Addr().String()
	if n, err := Open(context.Background(), cfg); !errors.Is(err, unix.EADDRINUSE) {
		if err == nil {
			n.Close()
		}
		t.Errorf("opened, %v", err)
	}
	if len(d.asked) > 0 {
		t.Errorf("the token was sent: %v", d.asked)
	}
}

// The node retries with the same key, and receives the certificate from the lost
// response.
func TestJoinKeepsTheTokenIfTheResponseIsLost(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		d := &tokenJoiner{trio: c, token: c.makeToken(access.Node, "n2", ""), lost: 2}
		dir := filepath.Join(t.TempDir(), "n2")
		for range 2 {
			if n, err := Open(context.Background(), d.config(dir)); !errors.Is(err, errLost) {
				if err == nil {
					n.Close()
				}
				t.Fatalf("Open = %v, want errLost", err)
			}
			info, err := os.Stat(filepath.Join(dir, members.ApplicantFile))
			require.NoError(t, err)
			require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
		}
		// Meanwhile, the directory cannot be used to bootstrap a new cluster.
		founder := d.config(dir)
		founder.Join = nil
		const unfinished = "has not finished joining an existing cluster"
		if n, err := Open(context.Background(), founder); !errors.Is(err, store.ErrInvalid) ||
			!strings.Contains(err.Error(), unfinished) {
			if err == nil {
				n.Close()
			}
			t.Fatalf("founds a cluster: %v", err)
		}
		n, err := Open(context.Background(), d.config(dir))
		if err != nil {
			t.Fatal(err)
		}
		c.mu.Lock()
		c.nodes["n2"], c.dirs["n2"] = n, dir
		c.mu.Unlock()
		for _, req := range d.asked[1:] {
			if req.NodeID != d.asked[0].NodeID {
				t.Errorf("asked as %s, and as %s before", req.NodeID, d.asked[0].NodeID)
			}
		}
		c.until("the node is a voter", func() error {
			for _, m := range c.leader().Members() {
				if m.Name == "n2" && m.Voter && m.ID == d.asked[0].NodeID {
					return nil
				}
			}
			return errors.New("it is not")
		})
		if _, err := os.Lstat(filepath.Join(dir, members.ApplicantFile)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s is left: %v", members.ApplicantFile, err)
		}
		certs := 0
		for range c.leader().Image().Scan(applier.CertsPrefix) {
			certs++
		}
		if certs != 2 {
			t.Errorf("%d certificate records for two nodes", certs)
		}
	})
}

// The node stops instead of retrying forever.
func TestJoinStopsWhenMembershipIsDenied(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		c := newTrio(t, "n1")
		d := &tokenJoiner{trio: c, token: c.makeToken(access.Node, "n2", ""), denied: true}
		stopped := make(chan error, 1)
		cfg := d.config(filepath.Join(t.TempDir(), "n2"))
		cfg.Stop = func(err error) { stopped <- err }
		n, err := Open(context.Background(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		select {
		case err := <-stopped:
			if !errors.Is(err, store.ErrDenied) {
				t.Errorf("it ends with %v", err)
			}
		case <-c.soon().Done():
			t.Error("it goes on asking")
		}
	})
}

// The first start changes nothing if the directory for published files already
// contains unrelated files.
func TestFirstStartKeepsUnrelatedFiles(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"data/photos/a.jpg", "restore.tmp/a.jpg"} {
		base := t.TempDir()
		theirs := filepath.Join(base, "srv", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(theirs), 0o755), os.WriteFile(theirs, nil, 0o644)); err != nil {
			t.Fatal(err)
		}

		for _, cfg := range []Config{
			{Dir: filepath.Join(base, "srv")},
			{Dir: filepath.Join(base, "n1"), FilesDir: filepath.Join(base, "srv")},
		} {
			cfg.Listen = "127.0.0.1:0"
			n, err := Open(context.Background(), cfg)
			if err == nil {
				n.Close()
			}
			want := filepath.Join(base, "srv", strings.Split(name, "/")[0])
			if !errors.Is(err, store.ErrRefused) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s is there: %v", name, err)
			}
			entries, _ := os.ReadDir(cfg.Dir)
			if _, err := os.Stat(theirs); err != nil || len(entries) > 1 {
				t.Errorf("the start has changed something: %v, %v", err, entries)
			}
		}
	}
}
