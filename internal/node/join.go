package node

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
)

// checkNewcomer detects configuration errors before a new node creates a cluster or consumes a
// join token.
func (n *Node) checkNewcomer() error {
	n.reuseJoinName()
	if err := clusterinfo.CheckNodeName(n.cfg.Name); err != nil {
		return err
	}
	return n.checkGroup()
}

// reuseJoinName takes the node name from an earlier, unfinished join attempt if no name is
// configured. The default name is the host name, which may have changed since that attempt.
func (n *Node) reuseJoinName() {
	if !n.cfg.hostName {
		return
	}
	if name := members.ApplicantName(n.dir); name != "" {
		n.cfg.Name = name
	}
}

// checkGroup verifies that this process can assign files to the group that reads data/.
func (n *Node) checkGroup() error {
	if n.cfg.Group == 0 {
		return nil
	}

	dir, err := disk.Open(n.dir.Path)
	if err != nil {
		return err
	}
	defer unix.Close(dir)

	const name = disk.Unsaved + "group" // removed at the next start if a crash leaves it behind
	file, err := n.cfg.disk.Create(dir, name, 0o600)
	if err != nil {
		return diskspace.ExplainDir(err, n.dir.Path)
	}
	defer unix.Close(file)
	err = n.cfg.disk.Chown(file, n.cfg.Group)
	removed := n.cfg.disk.Unlink(dir, name)
	if err != nil {
		return diskspace.ExplainGroup(err, n.cfg.Group)
	}
	return removed
}

// Joiner sends a new node's requests to the cluster that it is joining. After enrollment, the node
// authenticates with its own certificate.
type Joiner interface {
	Ready() error // checks the join settings before the node creates its identity
	Enrol(ctx context.Context, req cluster.EnrolRequest) (*cluster.Enrolment, error)
	Admit(ctx context.Context, req cluster.AdmitRequest, own pki.Credentials) error
}

// enrol obtains an identity from an existing cluster. It does not make the node a member.
func (n *Node) enrol(ctx context.Context) (*nodedir.Identity, error) {
	if err := n.cfg.Join.Ready(); err != nil {
		return nil, fmt.Errorf("join the cluster: %w", err)
	}
	if err := port.CheckFree(n.network(), n.cfg.Listen); err != nil {
		return nil, err
	}
	ctx = network.NewContext(ctx, n.network())
	applicant := members.Applicant{
		Name:   n.cfg.Name,
		Voter:  !n.cfg.NonVoter,
		Dir:    n.dir,
		Joiner: n.cfg.Join,
		Log:    n.cfg.Log,
	}
	return applicant.Enrol(ctx)
}

// warnIfRenamed warns if the configured name differs from the stored one. The stored name wins, because
// it is in the node's certificate and in the cluster's records.
func (n *Node) warnIfRenamed(id *nodedir.Identity) {
	if n.cfg.hostName || n.cfg.Name == id.Name {
		return
	}
	n.cfg.Log.Warn("ignoring --name: this data directory belongs to a node with another name",
		"name", id.Name, "ignored", n.cfg.Name,
		"hint", "to rename the node, remove it from the cluster, move the contents of its data directory aside, and join it again")
}
