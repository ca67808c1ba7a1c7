package simnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/base/network"
)

// pair is a connection from host "a" to a listener on host "b".
type pair struct {
	dirA, dirB string
	address    string
	a, b       net.Conn
}

func connect(t *testing.T) *pair {
	t.Helper()
	p := &pair{dirA: filepath.Join(t.TempDir(), "a"), dirB: filepath.Join(t.TempDir(), "b")}
	l, err := network.For(p.dirB).Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p.address = l.Addr().String()
	if p.a, err = p.dial(p.dirA); err != nil {
		t.Fatal(err)
	}
	if p.b, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *pair) dial(dir string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	return network.For(dir).DialContext(ctx, "tcp", p.address)
}

// wantRead checks the result of reading len(want) bytes within an hour.
func wantRead(t *testing.T, c net.Conn, want string, wantErr error) {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(time.Hour))
	b := make([]byte, max(len(want), 1))
	n, err := io.ReadFull(c, b)
	if string(b[:n]) != want || !errors.Is(err, wantErr) {
		t.Errorf("read %q, %v; want %q, %v", b[:n], err, want, wantErr)
	}
}

func TestCutLinkHoldsDataInOneDirection(t *testing.T) {
	Run(t, func(t *testing.T) {
		p := connect(t)
		Of(t).Cut("a", "b")
		io.WriteString(p.a, "held")
		io.WriteString(p.b, "passes")
		wantRead(t, p.a, "passes", nil)
		p.a.Close()
		wantRead(t, p.b, "", os.ErrDeadlineExceeded)
		if _, err := p.dial(p.dirA); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("dial over a cut link: %v, want a timeout", err)
		}

		Of(t).Heal()
		wantRead(t, p.b, "held", nil)
		wantRead(t, p.b, "", io.EOF)
	})
}

func TestSlowLinkDelaysDataAndKeepsItsOrder(t *testing.T) {
	Run(t, func(t *testing.T) {
		p := connect(t)
		start := time.Now()
		Of(t).SetLink("a", "b", false, time.Second, 2)
		io.WriteString(p.a, "slow")
		Of(t).Heal()
		io.WriteString(p.a, "fast")

		wantRead(t, p.b, "slowfast", nil)
		if got, want := time.Since(start), 3*time.Second+DefaultLatency; got != want {
			t.Errorf("took %s, want %s", got, want)
		}
	})
}

func TestPausedHostReceivesDataAfterItResumes(t *testing.T) {
	Run(t, func(t *testing.T) {
		p := connect(t)
		Of(t).SetPaused("b", true)
		io.WriteString(p.a, "held")
		wantRead(t, p.b, "", os.ErrDeadlineExceeded)
		Of(t).SetPaused("b", false)
		wantRead(t, p.b, "held", nil)
	})
}

func TestKillClosesANodesListenersAndConnections(t *testing.T) {
	Run(t, func(t *testing.T) {
		p := connect(t)
		Of(t).Kill(p.dirB)
		wantRead(t, p.b, "", net.ErrClosed)
		wantRead(t, p.a, "", io.EOF)
		if _, err := io.WriteString(p.a, "x"); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("write to a killed node: %v, want EPIPE", err)
		}
		if _, err := p.dial(p.dirA); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial to a killed node: %v, want ECONNREFUSED", err)
		}
		if _, err := p.dial(p.dirB); !errors.Is(err, syscall.ENETDOWN) {
			t.Errorf("dial from a killed node: %v, want ENETDOWN", err)
		}
	})
}

func TestRunClosesConnectionsAndToleratesLeaks(t *testing.T) {
	readErr := make(chan error, 1)
	Run(t, func(t *testing.T) {
		p := connect(t)
		go func() {
			_, err := p.b.Read(make([]byte, 1))
			readErr <- err
		}()
		go func() { <-make(chan struct{}) }()
	})
	if err := <-readErr; !errors.Is(err, net.ErrClosed) {
		t.Errorf("a pending read ended with %v, want net.ErrClosed", err)
	}
}
