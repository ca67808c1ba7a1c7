package node

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/disk"
	"github.com/cpctl/cpctl/pkg/node/internal/disks"
	"github.com/cpctl/cpctl/pkg/node/internal/home"
	"github.com/cpctl/cpctl/pkg/node/internal/members"
	"github.com/cpctl/cpctl/pkg/node/internal/port"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/pki"
)

// checkNewcomer finds out what would keep a new node from running, before it founds
// a cluster or uses up a token.
func (n *Node) checkNewcomer() error {
	n.recallName()
	if err := records.CheckNodeName(n.cfg.Name); err != nil {
		return err
	}
	return n.checkGroup()
}

// recallName takes the name under which this directory was on its way into a cluster,
// if none was chosen: the host may have got another one since.
func (n *Node) recallName() {
	if !n.cfg.hostName {
		return
	}
	if name := members.ApplicantName(n.dir); name != "" {
		n.cfg.Name = name
	}
}

// checkGroup gives an empty file to the group that is to read data/.
func (n *Node) checkGroup() error {
	if n.cfg.Group == 0 {
		return nil
	}

	dir, err := disk.Open(n.dir.Path)
	if err != nil {
		return err
	}
	defer unix.Close(dir)

	const name = disk.Unsaved + "group" // a start removes what a crash leaves of it
	file, err := n.cfg.disk.Create(dir, name, 0o600)
	if err != nil {
		return disks.ExplainDir(err, n.dir.Path)
	}
	defer unix.Close(file)
	err = n.cfg.disk.Chown(file, n.cfg.Group)
	removed := n.cfg.disk.Unlink(dir, name)
	if err != nil {
		return disks.ExplainGroup(err, n.cfg.Group)
	}
	return removed
}

// Joiner reaches a member of the cluster that a new node wants to join. Once the
// node is enrolled it asks as who it is.
type Joiner interface {
	Ready() error // what keeps it from asking at all; asked before anything is made in an empty directory
	Enrol(ctx context.Context, req cluster.EnrolRequest) (*cluster.Enrolment, error)
	Admit(ctx context.Context, req cluster.AdmitRequest, own pki.Credentials) error
}

// enrol gets this node an identity in an existing cluster. It is no member yet.
func (n *Node) enrol(ctx context.Context) (*home.Identity, error) {
	if err := n.cfg.Join.Ready(); err != nil {
		return nil, fmt.Errorf("join the cluster: %w", err)
	}
	if err := port.CheckFree(n.network(), n.cfg.Listen); err != nil {
		return nil, err
	}
	return members.Applicant{Name: n.cfg.Name, Voter: !n.cfg.NonVoter, Dir: n.dir, Joiner: n.cfg.Join, Log: n.cfg.Log}.Enrol(ctx)
}

// keepName says that a node has the name of its directory, if another one was
// chosen: the name stands in its certificate and in the cluster's record.
func (n *Node) keepName(id *home.Identity) {
	if n.cfg.hostName || n.cfg.Name == id.Name {
		return
	}
	n.cfg.Log.Warn("this directory belongs to a node of another name: --name is ignored", "name", id.Name, "ignored", n.cfg.Name,
		"hint", "for another name, remove the node from the cluster and join again with an empty directory")
}
