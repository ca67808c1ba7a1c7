package rpc

import (
	"errors"
	"strings"

	"github.com/cpctl/cpctl/internal/rpc/wire"
	"github.com/cpctl/cpctl/pkg/store"
)

// lastAttempt is the outcome of the most recent attempt to call a server. Concurrent calls share these, because they
// take turns at the servers, so that one call may never try them all.
type lastAttempt struct {
	number   uint64       // counts the client's outcomes, from 1
	refusal  *store.Error // set if the server rejected the client, or the client rejected the server
	answered bool         // the server accepted a call
	hurried  bool         // see errHurried
}

// recordAttempt stores the outcome of a failed attempt. raw is nil if no connection was established.
// If the server rejected the client with a TLS alert or a Goodbye, recordAttempt returns the reason,
// and the request is known not to have been executed.
func (c *Client) recordAttempt(server string, raw *wire.RawConn, err error) *store.Error {
	var o lastAttempt
	var goodbye *wire.Goodbye
	switch {
	case errors.As(err, &goodbye) && goodbye.Unsound:
		e := *goodbye.Err
		e.Message = "server " + server + ": " + e.Message
		o.refusal = &e
	case errors.As(err, &goodbye):
		o.refusal = store.Errorf(store.CodeDenied, "server %s: %s", server, goodbye.Err.Message).
			WithHint("%s", c.loginHint())
	case wire.TimeIsOver(err), errors.Is(err, wire.ErrSilent): // reveals nothing about the server
		return nil
	case errors.Is(err, errHurried):
		o.hurried = true
	case raw == nil:
		if !c.isFallback(server) { // a former member's address may belong to something else by now
			o.refusal = c.explainRefusal(server, err)
		}
	case errors.Is(err, wire.ErrBroken):
		o.refusal = c.refusalAfterClose(server, raw)
	default:
		o.answered = true
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if o.hurried && c.outcomes[server].refusal != nil {
		return nil // the refusal reveals more
	}
	if c.outcomes == nil {
		c.outcomes = map[string]lastAttempt{}
	}
	c.recorded++
	o.number = c.recorded
	c.outcomes[server] = o
	return o.refusal
}

// refusalAfterClose returns the reason why a server closed the connection, or nil if the server did
// not reject the client.
func (c *Client) refusalAfterClose(server string, raw *wire.RawConn) *store.Error {
	if path, local := strings.CutPrefix(server, "unix:"); local {
		return otherUserRefusal(path, raw.Conn)
	}
	return c.explainRefusal(server, raw.ReadError())
}

// finalRefusal returns the refusal that ends the attempts, or nil while a server may still accept the client.
func (a *attempts) finalRefusal() *store.Error {
	if refusal, hurried := a.likelyRefusal(); !hurried {
		return refusal
	}
	return nil
}

// likelyRefusal returns an error once every server has been tried, at least one has rejected the client, and
// the rest are unreachable. hurried is set if one of the rest has yet to get a full attempt. Two kinds of
// rejection do not count while another server is merely unreachable: an unknown host name, and a server whose
// state has diverged.
func (a *attempts) likelyRefusal() (refusal *store.Error, hurried bool) {
	c := a.client
	c.mu.Lock()
	defer c.mu.Unlock()

	unreached := false
	for _, server := range c.servers {
		o, asked := a.outcomeLocked(server.String())
		switch {
		case !asked || o.answered:
			return nil, false
		case o.refusal == nil:
			unreached = true
			hurried = hurried || o.hurried
		case refusal == nil || refusal.Code == store.CodeUnavailable:
			refusal = o.refusal
		}
	}

	if refusal == nil {
		return nil, false
	}
	concernsOneServer := refusal.Code == store.CodeUnavailable || refusal.Code == store.CodeIntegrity
	if unreached && concernsOneServer {
		return nil, false // another server may be starting
	}
	return refusal, hurried
}

// hasRefused reports whether a server rejected the client's most recent attempt during this call.
func (a *attempts) hasRefused(server string) bool {
	a.client.mu.Lock()
	defer a.client.mu.Unlock()
	o, asked := a.outcomeLocked(server)
	return asked && o.refusal != nil
}

// outcomeLocked returns a server's last outcome, and whether that is from after the call began. Earlier ones do
// not count, because the client may have a new certificate by now, or the server may have been repaired. The
// caller holds the client's mu.
func (a *attempts) outcomeLocked(server string) (o lastAttempt, asked bool) {
	o = a.client.outcomes[server]
	return o, o.number > a.earlier
}
