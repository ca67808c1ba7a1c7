package cli

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/pkg/store"
)

// clusterTarget describes the cluster that a command connects to.
type clusterTarget struct {
	name     string // context name, or a description of the address
	context  bool   // name is a context name
	variable string // environment variable that selected the cluster, if any
	tenant   string // "tenant acme from CPCTL_TENANT" if that variable chose the tenant
}

// targetCluster returns the cluster that the command connects to.
func (e *Env) targetCluster() (clusterTarget, error) {
	_, s, err := e.serverList()
	if err != nil {
		return clusterTarget{}, err
	}

	p := clusterTarget{name: s.Value, context: s.Source == FromContext}
	switch {
	case p.context:
		p.name = s.From
		s = e.GivenFlag("context")
	case s.Source == FromDefault:
		p.name = "the local node"
	case s.From == "--data-dir", s.From == EnvVariable("data-dir"):
		dir, err := e.DataDir()
		if err != nil {
			return clusterTarget{}, err
		}
		p.name = "the node in " + dir
	}
	if s.Source == FromEnvironment {
		p.variable = s.From
	}
	if t := e.GivenFlag("tenant"); e.tenantUsed && t.Source == FromEnvironment {
		p.tenant = "tenant " + t.Value + " from " + t.From
	}
	return p, nil
}

// text formats the target for display. nodes is the cluster size, or 0 if unknown.
func (p clusterTarget) text(nodes int) string {
	var more []string
	switch {
	case nodes > 0 && p.context:
		more = append(more, output.Plural(nodes, "node"))
	case nodes > 1:
		more = append(more, "cluster of "+output.Plural(nodes, "node"))
	}
	if p.variable != "" {
		more = append(more, "from "+p.variable)
	}
	if p.tenant != "" {
		more = append(more, p.tenant)
	}

	if len(more) == 0 {
		return p.name
	}
	return p.name + " (" + strings.Join(more, ", ") + ")"
}

// ClusterName returns a display name for the target cluster: "production (3 nodes)" for a context,
// otherwise the local node or the given address. It also mentions the environment variable that
// selected the cluster, if any. If c is nil, ClusterName opens its own connection. The result is
// cached.
func (e *Env) ClusterName(ctx context.Context, c Cluster) (string, error) {
	if e.clusterName != "" {
		return e.clusterName, nil
	}
	p, err := e.targetCluster()
	if err != nil {
		return "", err
	}
	e.clusterName = p.text(e.countNodes(ctx, c))
	return e.clusterName, nil
}

// countNodesTimeout limits the request for the cluster size. The request is slow only if there is
// no leader or no node responds.
const countNodesTimeout = 2 * time.Second

// countNodes returns the number of members, or 0 if it is unavailable. It sends no request for
// tenant-bound callers, because the request would be denied and show up in the audit log.
func (e *Env) countNodes(ctx context.Context, c Cluster) int {
	o, err := e.ClientOptions()
	if err != nil {
		return 0 // the command reports this error itself
	}
	if o.Credentials != nil {
		if h, err := HolderOf(o.Credentials.CertPEM); err == nil && h.Tenant != "" {
			return 0
		}
	}
	if c == nil {
		own := e.Dial(o)
		defer own.Close()
		c = own
	}

	wait := countNodesTimeout
	if e.Flags.Timeout > 0 {
		wait = min(wait, e.Flags.Timeout/4) // leave most of --timeout for the command itself
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	r, err := c.Roster(ctx)
	if err != nil {
		return 0
	}
	return len(r.Members)
}

// NoteCluster prints a note with the name of the cluster. It is for commands whose output does not
// identify the cluster.
func (e *Env) NoteCluster(ctx context.Context, c Cluster) error {
	if e.Flags.Quiet {
		return nil // also avoids the request for the cluster size
	}
	name, err := e.ClusterName(ctx, c)
	if err != nil {
		return err
	}
	line := "cluster: " + name
	if e.unusedLocalNode() != "" {
		line += ", not the node on this machine"
	}
	e.Note("%s", line)
	e.clusterNoted = true
	return nil
}

// noteUnusedLocalNode handles a confusing situation: the command talks to the cluster of a saved
// context, while a node of a different cluster is running on this machine. It then schedules a note
// for the end of the command, so that the user does not mistake production output for that of a local
// test node. Even read-only commands print the note. It is omitted with --context and with
// machine-readable output.
func (e *Env) noteUnusedLocalNode() {
	if e.clusterNoted || e.Flags.Quiet || !e.PrintsTable() {
		return
	}
	e.clusterNoted = true
	dir := e.unusedLocalNode()
	p, err := e.targetCluster()
	if dir == "" || err != nil {
		return
	}
	e.lastNote = "this command used " + p.text(0) + ", not the node on this machine; to use the local node, pass --data-dir " + store.ShellWord(dir)
}

// unusedLocalNode returns the data directory of the user's local node if that node is running and
// the current context points to a different cluster. Otherwise it returns "".
func (e *Env) unusedLocalNode() string {
	_, s, err := e.serverList()
	if err != nil || s.Source != FromContext || e.GivenFlag("context").Source == FromFlag {
		return ""
	}
	dir, err := e.DataDir()
	if err != nil {
		return ""
	}
	id := nodeClusterID(dir)
	c, err := e.CurrentContext()
	if err != nil || id == "" {
		return ""
	}
	socket := filepath.Join(dir, "cpctl.sock")
	h := ContextHolder(c)
	sameCluster := h != nil && h.ClusterID == id
	if sameCluster || slices.Contains(c.Servers, "unix:"+socket) {
		return ""
	}

	conn, err := net.Dial("unix", socket)
	if err != nil {
		return "" // the node is not running
	}
	conn.Close()
	return dir
}

// IsCluster reports whether c is the cluster that name identifies. name is a cluster ID or the name of
// a saved context. IsCluster also returns the ID of c.
func (e *Env) IsCluster(ctx context.Context, c Cluster, name string) (is bool, id string, err error) {
	servers, err := e.Servers()
	if err != nil {
		return false, "", err
	}

	// A node of another cluster would reject the certificate, but a socket does not check it.
	certified := e.callerHolder().ClusterID
	hasSocket := slices.ContainsFunc(servers, func(server string) bool { return !IsRemote(server) })
	id = certified
	if certified == "" || hasSocket {
		status, err := c.Status(ctx)
		if err != nil {
			return false, "", err
		}
		id = status.ClusterID
	}
	if certified != "" && certified != id {
		return false, id, nil // the servers belong to different clusters
	}
	if used := e.serverContext(); name == id || (used != nil && used.Name == name) {
		return true, id, nil
	}

	contexts, err := e.Contexts()
	if err != nil {
		return false, id, err
	}
	if named := contexts.Find(name); named != nil {
		h := ContextHolder(named)
		is = h != nil && h.ClusterID == id
	}
	return is, id, nil
}
