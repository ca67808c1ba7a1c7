package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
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

// checkSockets returns an error if CPCTL_SERVER has a socket of another cluster than --context selects. For
// CPCTL_CONTEXT, that is a warning. It returns the servers, without the sockets whose cluster is unknown.
func (e *Env) checkSockets(servers []string) (checked []string, err error) {
	source, _ := e.ServerSetting() // the caller has checked the error
	hasSocket := slices.ContainsFunc(servers, func(server string) bool { return !IsRemote(server) })
	if source.From != EnvVariable("server") || !hasSocket {
		return servers, nil
	}
	c, err := e.namedContext()
	byFlag := e.GivenFlag("context").Source == FromFlag
	if !byFlag && !e.Flags.stopOnWarning {
		e.warnOfKnownSockets(c, servers)
		return servers, nil
	}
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
			switch differs := id != contextClusterID(c); {
			case differs && byFlag:
				return nil, Usagef("%s; nothing was changed", e.socketConflict(c, server, id)).
					WithHint("to use the context, run: unset CPCTL_SERVER\nto use the socket, omit --context")
			case differs:
				return nil, WarnOrStop(e, Stop, UnlessQuiet, "%s", e.socketWarning(c, server, id))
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

// warnOfKnownSockets is the check of [Env.checkSockets] for a command that a warning must neither delay nor
// fail. It sends no request, and ignores a cluster that it cannot identify. c may be nil.
func (e *Env) warnOfKnownSockets(c *config.Context, servers []string) {
	if c == nil || e.selectorsChecked {
		return
	}
	want := contextClusterID(c)
	for _, server := range servers {
		if id := socketClusterID(server); id != "" && want != "" && id != want {
			Warn(e, UnlessQuiet, "%s", e.socketWarning(c, server, id))
			return
		}
	}
}

func (e *Env) socketWarning(c *config.Context, server, id string) string {
	return e.socketConflict(c, server, id) + ", and takes precedence; unset one of them"
}

// socketConflict describes a socket whose cluster ID is not that of the context.
func (e *Env) socketConflict(c *config.Context, server, id string) string {
	return fmt.Sprintf("%s selects %q (cluster %s), but CPCTL_SERVER selects %s (cluster %s)",
		e.GivenFlag("context").From, c.Name, cmp.Or(contextClusterID(c), "unknown"), server, id)
}

// namedContext returns the context that --context or CPCTL_CONTEXT names. It returns nil without them, and
// for a context that selects no cluster.
func (e *Env) namedContext() (*config.Context, error) {
	if e.GivenFlag("context").Value == "" {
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
func (e *Env) warnOfSelectors(servers []string) error {
	target, err := e.targetCluster()
	if err != nil || e.selectorsChecked {
		return nil
	}
	e.selectorsChecked = true

	for _, doubt := range e.selectorDoubts(servers) {
		if err := WarnOrStop(e, Stop, UnlessQuiet, "%s this command uses %s", doubt, target.text(0)); err != nil {
			return err
		}
	}
	return nil
}

// selectorDoubts returns the first clause of each warning of [Env.warnOfSelectors].
func (e *Env) selectorDoubts(servers []string) (doubts []string) {
	for _, flag := range []string{"context", "server", "data-dir", "config"} {
		if s := e.GivenFlag(flag); s.Source == FromFlag && s.Value == "" {
			doubts = append(doubts, "--"+flag+" is empty, so")
		}
	}

	if name := e.emptySelector(); name != "" && e.Flags.stopOnWarning { // otherwise, it is a common way to unset the variable
		doubts = append(doubts, name+" is set but empty, so")
	}

	if e.GivenFlag("context").Source != FromFlag {
		return doubts
	}
	c, _ := e.namedContext() // a command that needs the context reports the error
	if c == nil {
		return doubts
	}
	compare := func(flag, id string) {
		if e.GivenFlag(flag).Source == FromFlag && id != "" && id != contextClusterID(c) {
			doubts = append(doubts, "--context and --"+flag+" select different clusters;")
		}
	}
	compare("server", socketClusterID(servers[0]))
	compare("data-dir", nodeClusterID(e.Flags.DataDir))
	return doubts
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
