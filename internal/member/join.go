package member

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// Joiner joins a cluster, either through a member's socket or over the network with a token. It asks
// for the token and connects lazily, so a node that already belongs to a cluster needs neither.
type Joiner struct {
	// Servers are members of the cluster. They must pass [Joiner.Check].
	Servers []string

	// Token returns the join token.
	Token func() (pki.Token, error)

	// Request exchanges the token for a certificate. If it is nil, [rpc.Enrol] does.
	Request func(context.Context, []string, pki.Token, cluster.EnrolRequest) (*cluster.Enrolment, error)

	// Lookup resolves a host name. If it is nil, the system resolver is used.
	Lookup func(ctx context.Context, host string) ([]string, error)
	Log    *slog.Logger
}

// Check returns an error with the given code unless the servers are all unix:PATH or all HOST:PORT.
func (j *Joiner) Check(code store.Code) error {
	sockets := 0
	for _, s := range j.Servers {
		path, local := strings.CutPrefix(s, "unix:")
		switch {
		case local && path != "":
			sockets++
		case local || !CanDial(s):
			return store.Errorf(code, "--join %q is neither HOST:PORT nor unix:PATH", s).
				WithHint("use a member's --listen address, or unix: followed by the path of the member's cpctl.sock")
		}
	}

	if sockets > 0 && sockets < len(j.Servers) {
		return store.Errorf(code, "--join %q mixes sockets and network addresses", strings.Join(j.Servers, ",")).
			WithHint("use either sockets, which need no token, or addresses with a token")
	}
	return nil
}

// CanDial reports whether an address is HOST:PORT with a valid port.
func CanDial(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return false
	}
	number, err := net.LookupPort("tcp", port)
	return err == nil && number > 0
}

// local reports whether the servers are Unix sockets.
func (j *Joiner) local() bool { return len(j.Servers) > 0 && strings.HasPrefix(j.Servers[0], "unix:") }

// Addresses returns addresses at which other members may be found.
func (j *Joiner) Addresses() []string {
	if j.local() {
		return nil
	}
	return j.Servers
}

// client returns an RPC client for the cluster. It authenticates with the user ID on a socket, and
// with the given credentials over the network.
func (j *Joiner) client(own *pki.Credentials) *rpc.Client {
	return rpc.NewClient(rpc.Options{Servers: j.Servers, Credentials: own, Log: j.Log, Lookup: j.Lookup})
}

// Ready validates the token before the directory is prepared for joining, because a prepared
// directory can no longer be used to create a new cluster.
func (j *Joiner) Ready() error {
	if j.local() {
		return nil
	}
	_, err := j.Token()
	return err
}

// Enrol implements node.Joiner.
func (j *Joiner) Enrol(ctx context.Context, req cluster.EnrolRequest) (*cluster.Enrolment, error) {
	if j.local() {
		c := j.client(nil)
		defer c.Close()
		return c.Enrol(ctx, req)
	}

	token, err := j.Token()
	if err != nil {
		return nil, err
	}
	if j.Request != nil {
		return j.Request(ctx, j.Servers, token, req)
	}
	return rpc.Enrol(ctx, j.Lookup, j.Servers, token, req)
}

// Admit implements node.Joiner.
func (j *Joiner) Admit(ctx context.Context, req cluster.AdmitRequest, own pki.Credentials) error {
	if j.local() {
		c := j.client(nil)
		defer c.Close()
		return c.Admit(ctx, req)
	}
	c := j.client(&own)
	defer c.Close()
	return retryAfterClockError(c.Join(ctx, req))
}

// retryAfterClockError marks an error as temporary if a wrong clock could have caused it. The node
// already has its certificate, and is admitted once the clock is corrected.
func retryAfterClockError(err error) error {
	var e *store.Error
	if !rpc.OfClocks(err) || !errors.As(err, &e) {
		return err
	}

	// The original hint may suggest a new login, which only helps an operator.
	return store.Errorf(store.CodeUnavailable, "%s", e.Message).
		WithHint("compare this machine's clock with the members' clocks; if they agree, see the members' logs; the node keeps trying to join")
}
