//go:build integration && linux

package provider

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/test/live"
)

// maxTokenAge keeps tokens from expiring in a long run.
const maxTokenAge = 5 * time.Minute

// issuedToken is an access token, with everything that decides when gates must refuse it.
type issuedToken struct {
	text, kid string
	hasScope  bool
	issued    time.Time // no later than the token

	secret string // of a service

	email             string // of a person
	staff             bool
	started, loggedIn time.Time // the times between which the session began
}

// offer passes the access token in a response to the callers of the gates.
func (tr *traffic) offer(response page, token issuedToken) {
	token.text, token.hasScope = response.field("access_token"), strings.Contains(response.field("scope"), "api")
	if signed, err := jose.ParseSignedCompact(token.text, []jose.SignatureAlgorithm{jose.ES256}); err == nil { // verify reports an error
		token.kid = signed.Signatures[0].Header.KeyID
		tr.locked(func() { tr.newest[token.email] = token })
	}
}

// gateCaller presents the tokens of all other callers to one gate, and keeps a WebSocket open for each.
type gateCaller struct {
	*traffic
	gate        *gateProcess
	dropsScopes bool                  // the gate admits a token that has lost the scope api, without that scope
	isBalancer  bool                  // it may never fail, so it gets no sockets, which end with each restart of a gate
	current     map[string]*heldToken // by email address; replaced once the gate refuses it
	former      []*heldToken
}

type heldToken struct {
	issuedToken
	refused  bool
	socket   io.ReadWriteCloser // or nil
	lastEcho time.Time          // no later than the socket last worked

	socketHasScope bool // the API was told of the scope api when the socket was opened
}

// balanceGates starts a caller that reaches the gates through a load balancer.
func (tr *traffic) balanceGates() {
	gates := new(balancer)
	for _, g := range tr.gates {
		gates.add(&replica{url: g.url}, "http://"+g.monitor+"/readyz")
	}
	front := &gateProcess{Mirror: &live.Mirror{Node: &live.Node{Name: "balancer"}}, t: tr.t, url: gates.listen(tr.t), client: tr.gates[0].client}
	tr.repeat((&gateCaller{traffic: tr, gate: front, isBalancer: true, current: map[string]*heldToken{}}).round)
}

// round tries the current tokens, those whose socket is not yet known to be closed for a cause, and any other one.
func (c *gateCaller) round() {
	time.Sleep(requestDelay)
	c.locked(func() {
		for email, token := range c.newest {
			switch held := c.current[email]; {
			case held == nil:
				c.current[email] = &heldToken{issuedToken: token}
			case held.text != token.text && (held.refused || time.Since(held.issued) > maxTokenAge):
				c.former, c.current[email] = append(c.former, held), &heldToken{issuedToken: token}
			}
		}
	})
	c.former = slices.DeleteFunc(c.former, func(held *heldToken) bool {
		old := time.Since(held.issued) > maxTokenAge
		if old {
			held.hangUp()
		}
		return old
	})

	for _, held := range c.former {
		c.checkSocket(held)
	}
	for _, held := range c.current {
		c.checkSocket(held)
		c.checkRequest(held, held.socket == nil && !c.isBalancer)
	}
	if len(c.former) > 0 {
		c.checkRequest(c.former[rand.IntN(len(c.former))], false)
	}
}

// checkRequest sends a request, which may open the token's socket.
func (c *gateCaller) checkRequest(held *heldToken, upgrade bool) {
	id := fmt.Sprint(rand.Uint64())
	r := c.gate.request("GET", "/?"+id, held.text)
	if upgrade {
		r = c.gate.request("GET", "/?"+id, held.text, webSocket...)
	}
	start, state := c.now()
	result := page{status: http.StatusBadGateway, address: c.gate.Name}
	if response, err := c.gate.client.Do(r); err != nil {
		result.text = err.Error()
	} else if result.status = response.StatusCode; result.status == http.StatusSwitchingProtocols {
		held.socket, held.lastEcho = response.Body.(io.ReadWriteCloser), start
	} else {
		response.Body.Close()
	}
	held.refused = result.status >= 400
	kind := "gate"
	if c.isBalancer {
		kind = "balancer"
	}
	c.check(kind, result, !held.refused, c.expect(held, held.hasScope && !c.dropsScopes, start, start, state))

	scopes, reached := c.forwarded.LoadAndDelete(id)
	hasScope := reached && slices.Contains(strings.Fields(scopes.(string)), "api")
	if upgrade {
		held.socketHasScope = hasScope
	}
	if !held.refused && held.hasScope {
		c.check("forwarded scope", result, hasScope, c.expect(held, true, start, start, state))
	}
}

// checkSocket needs no timeout, because either the echo arrives or the socket is closed.
func (c *gateCaller) checkSocket(held *heldToken) {
	if held.socket == nil {
		return
	}
	start, state := c.now()
	ping := start.String() + "\n"
	io.WriteString(held.socket, ping) // the read fails too
	lines, open := bufio.NewScanner(held.socket), false
	for !open && lines.Scan() {
		open = lines.Text()+"\n" == ping
	}

	want := c.expect(held, held.socketHasScope, held.lastEcho, start, state)
	want.mayRefuse = want.mayRefuse || c.happened(held.lastEcho, c.gate.Name)
	c.check("stream", page{address: c.gate.Name}, open, want)
	if open {
		held.lastEcho = start
	} else if want.refusal != "" || !c.happened(start, anyChange) {
		held.hangUp()
	}
}

func (h *heldToken) hangUp() {
	if h.socket != nil {
		h.socket.Close()
		h.socket = nil
	}
}

// expect describes the response to a request that began at start, or to one on a socket that has been idle since
// an earlier time. needsScope says whether it depends on the scope api.
func (c *gateCaller) expect(held *heldToken, needsScope bool, since, start time.Time, state confirmed) (want expectation) {
	restrictable := held.email != "" && !held.staff
	isRestricted := state.restriction == "client" || (state.restriction == "scope" && needsScope)
	switch {
	case slices.Contains(state.revokedKeys, held.kid):
		want.refusal = revokedKey
	case slices.Contains(state.revokedSecrets, held.secret):
		want.refusal = revokedSecret
	case c.sessionRevoked(held.email, held.loggedIn, start):
		want.refusal = revokedSession
	case restrictable && isRestricted && !c.happened(start, restrictionChange):
		want.refusal = restricted
	}
	want.mayRefuse = want.refusal != "" || c.happened(held.issued, keyChange) || c.happened(held.started, held.email) ||
		(held.email == "" && c.happened(held.issued, secretChange)) || (restrictable && c.happened(since, restrictionChange))

	// A gate that would refuse a token which stays newer than its files responds with 503.
	want.mayFail = c.happened(start, c.gate.Name) || (want.mayRefuse && c.happened(start, anyChange))
	return want
}
