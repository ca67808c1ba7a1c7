package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/config"
	"github.com/cpctl/cpctl/pkg/rpc"
)

// This file checks that the flags and variables that select a cluster agree. A node's port rejects the
// certificate of another cluster, but its socket checks no certificate.

// identifyTimeout limits the wait for one of several sockets, so that a stopped node does not fail a command.
const identifyTimeout = 2 * time.Second

// checkSockets returns an error if CPCTL_SERVER has a socket of another cluster than --context selects.
// Otherwise it returns the servers, without the sockets whose cluster is unknown.
func (e *Env) checkSockets(servers []string) (checked []string, err error) {
	if e.GivenFlag("server").Source != FromEnvironment {
		return servers, nil
	}
	c, err := e.contextByFlag()
	if c == nil {
		return servers, err
	}

	var unknown error
	for _, server := range servers {
		if !IsRemote(server) && !slices.Contains(c.Servers, server) {
			id, err := e.identifySocket(server, len(servers) > 1)
			if err != nil {
				unknown = cmp.Or(unknown, err)
				continue
			}
			if want := contextClusterID(c); id != want {
				return nil, Usagef("--context selects %q (cluster %s), but CPCTL_SERVER selects %s (cluster %s); nothing was changed", c.Name, cmp.Or(want, "unknown"), server, id).
					WithHint("to use the context, run: unset CPCTL_SERVER\nto use the socket, omit --context")
			}
		}
		checked = append(checked, server)
	}
	if len(checked) == 0 {
		e.connected = true // so that the error mentions the variable
		return nil, unknown
	}
	return checked, nil
}

// contextByFlag returns the context that --context names. It returns nil without the flag, and for a
// context that selects no cluster.
func (e *Env) contextByFlag() (*config.Context, error) {
	if s := e.GivenFlag("context"); s.Source != FromFlag || s.Value == "" {
		return nil, nil
	}
	c, err := e.CurrentContext()
	if err != nil || (len(c.Servers) == 0 && c.Certificate == "") {
		return nil, err
	}
	return c, nil
}

// identifySocket returns the cluster ID of the node at a socket. It sends a request only if it cannot read
// the node's files.
func (e *Env) identifySocket(server string, hasAlternatives bool) (string, error) {
	if id := socketClusterID(server); id != "" {
		return id, nil
	}
	ctx, cancel := e.WithTimeout(e.command.Context())
	defer cancel()
	if hasAlternatives {
		ctx, cancel = context.WithTimeout(ctx, identifyTimeout)
		defer cancel()
	}
	c := e.Dial(rpc.Options{Servers: []string{server}})
	defer c.Close()
	status, err := c.Status(ctx)
	if err != nil {
		return "", err
	}
	return status.ClusterID, nil
}

// nodeClusterID returns the cluster ID in a data directory, or "" if it has no node or another user's node.
func nodeClusterID(dir string) string {
	var node struct {
		ClusterID string `json:"cluster_id"`
	}
	text, err := os.ReadFile(filepath.Join(dir, "node.json"))
	if err != nil || json.Unmarshal(text, &node) != nil {
		return ""
	}
	return node.ClusterID
}

// socketClusterID is like [nodeClusterID] for a server. It returns "" for a network address.
func socketClusterID(server string) string {
	if IsRemote(server) {
		return ""
	}
	return nodeClusterID(filepath.Dir(strings.TrimPrefix(server, "unix:")))
}

// contextClusterID returns the cluster ID of a context's certificate, or else of its sockets, or "".
func contextClusterID(c *config.Context) (id string) {
	if h := ContextHolder(c); h != nil {
		return h.ClusterID
	}
	for _, server := range c.Servers {
		id = cmp.Or(id, socketClusterID(server))
	}
	return id
}

// warnOfSelectors names the cluster in use, once, if a flag that selects it is empty or contradicts --context.
// [Env.ClientOptions] returns the error if that stops the command.
func (e *Env) warnOfSelectors(servers []string) {
	target, err := e.targetCluster()
	if err != nil || e.selectorsChecked {
		return
	}
	e.selectorsChecked = true

	for _, flag := range []string{"context", "server", "data-dir", "config"} {
		if s := e.GivenFlag(flag); s.Source == FromFlag && s.Value == "" {
			Warn(e, Stop, UnlessQuiet, "--%s is empty, so this command uses %s", flag, target.text(0))
		}
	}

	if name := e.emptySelector(); name != "" && e.Flags.stopOnWarning { // otherwise, it is a common way to unset the variable
		Warn(e, Stop, UnlessQuiet, "%s is set but empty, so this command uses %s", name, target.text(0))
	}

	c, _ := e.contextByFlag() // a command that needs the context reports the error
	if c == nil {
		return
	}
	compare := func(flag, id string) {
		if e.GivenFlag(flag).Source == FromFlag && id != "" && id != contextClusterID(c) {
			Warn(e, Stop, UnlessQuiet, "--context and --%s select different clusters; this command uses %s", flag, target.text(0))
		}
	}
	compare("server", socketClusterID(servers[0]))
	compare("data-dir", nodeClusterID(e.Flags.DataDir))
}

// emptySelector returns a variable that is set but empty, and would otherwise have selected the cluster, or "".
// An empty CPCTL_SERVER does not count if there is a context, because that is how a job switches to its login.
func (e *Env) emptySelector() string {
	isEmpty := func(flag string) bool {
		value, isSet := e.lookupEnv(EnvVariable(flag))
		return isSet && value == ""
	}
	isGiven := func(flag string) bool { return e.GivenFlag(flag).Value != "" }
	if e.lookupEnv == nil || isGiven("server") || isGiven("context") || e.GivenFlag("data-dir").Source == FromFlag {
		return ""
	}
	switch {
	case isEmpty("context"):
		return EnvVariable("context")
	case isEmpty("server") && e.serverContext() == nil:
		return EnvVariable("server")
	}
	return ""
}
