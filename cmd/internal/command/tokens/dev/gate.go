//go:build linux || darwin

package dev

import (
	"context"
	"encoding/json"
	"net"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/internal/tokens/gateserver"
	"github.com/cpctl/cpctl/pkg/gate"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// streamGrace lasts a working day, because many MCP clients never reopen a stream.
const streamGrace = 12 * time.Hour

// localGate is the gate of --gate. It decides with the files of the provider's mirror.
type localGate struct {
	api      gateserver.API
	listener net.Listener
	server   *gateserver.Server
}

// gatedServer returns the URL of the last --gate, and warns about the others.
func (o *options) gatedServer(env *cli.Env) string {
	if len(o.gates) == 0 {
		return ""
	}
	last := o.gates[len(o.gates)-1]
	for _, other := range o.gates {
		if other != last && other != "" {
			cli.Warn(env, cli.UnlessQuiet, "--gate %s is ignored, because only the last one counts; start more gates with: cpctl gate", store.ShellWord(other))
		}
	}
	return last
}

// openGate listens on the port after that of --listen, or on a free one if that is 0.
func (o *options) openGate(base, server string) (*localGate, error) {
	target, err := url.Parse(server)
	if err == nil {
		_, err = gate.New(nil, gate.Options{Tenant: "any", Resource: server})
	}
	if err != nil {
		return nil, cli.Usagef("--gate must be an http or https URL without a query").WithHint("pass your server's URL, such as http://127.0.0.1:3000/mcp")
	}
	host, port, _ := net.SplitHostPort(o.listen) // openListener has checked it
	if n, _ := strconv.Atoi(port); n != 0 {
		port = strconv.Itoa(n + 1)
	}
	if target.Port() == port {
		return nil, cli.Usagef("the gate would listen on port %s, which --gate names too", port).WithHint("it uses the port after that of --listen, so change --listen")
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(host, port))
	if err != nil {
		return nil, store.Errorf(store.CodeInternal, "--gate: %v", err).WithHint("the gate uses the port after that of --listen; for free ports, pass --listen 127.0.0.1:0")
	}
	issuers, _ := url.Parse(base)
	resource := url.URL{Scheme: "http", Host: net.JoinHostPort(issuers.Hostname(), strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)), Path: target.Path}
	api := gateserver.API{
		Options: gate.Options{Resource: resource.String(), StreamGrace: streamGrace},
		To:      &url.URL{Scheme: target.Scheme, Host: target.Host},
	}
	return &localGate{api: api, listener: listener}, nil
}

// join makes the only tenant, or that of --tenant, gated, and adds the gate to its resources.
func (g *localGate) join(env *cli.Env, m manifests) error {
	isCandidate := func(w plan.Wanted) bool {
		return w.Kind == kinds.Tenant && (!env.Flags.TenantGiven || w.Tenant == env.Flags.Tenant)
	}
	i := slices.IndexFunc(m.wanted, isCandidate)
	if i < 0 || slices.ContainsFunc(m.wanted[i+1:], isCandidate) {
		return cli.Usagef("--gate needs exactly one tenant").WithHint("choose one of the manifests' tenants: -t TENANT")
	}
	w := &m.wanted[i]
	doc, err := manifest.Complete(*w)
	if err != nil {
		return manifest.LocateObjects(err, m.documents)
	}
	t := doc.(*store.Tenant)
	if g.api.Tenant = t.Slug; len(t.RegistrationScopes) == 1 {
		g.api.Scopes = t.RegistrationScopes
	}
	if t.Registration != "open" && len(t.ClientMetadataHosts) == 0 {
		cli.Warn(env, cli.UnlessQuiet, "MCP clients cannot register in tenant %s; add \"registration: open\" to its manifest", t.Slug)
	}

	resources := t.Resources
	if i := slices.IndexFunc(resources, func(r store.Resource) bool { return loginrules.SameAudience(r.URI, g.api.Resource) }); i < 0 {
		resources = append(resources, store.Resource{URI: g.api.Resource})
	} else {
		g.api.PassToken = resources[i].IntrospectionClient != "" // that client exchanges or introspects the token
	}
	list, _ := output.JSON(resources)
	edit(w, nil, output.Member{Name: "gated", Value: json.RawMessage("true")}, output.Member{Name: "resources", Value: list})
	return nil
}

// serve starts the gate on the files in dir, which the mirror has yet to publish.
func (g *localGate) serve(p *platform, dir string) error {
	files, err := reader.Open(dir)
	if err != nil {
		return err
	}
	if g.server, err = gateserver.New(reader.NewCache(files), gateserver.Config{APIs: map[string]gateserver.API{"": g.api}}); err != nil {
		return err
	}
	p.closers = append(p.closers, func() error { g.server.Shutdown(p.ctx); return nil }) // p.ctx is done by then
	go func() { p.fail(g.server.Serve("", g.listener)) }()
	return nil
}

// sweep lets the mirror confirm a change only when the gate enforces it. The receiver may be nil.
func (g *localGate) sweep(ctx context.Context) error {
	if g == nil {
		return nil
	}
	return g.server.Sweep(ctx)
}
