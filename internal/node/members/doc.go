// Package members manages cluster membership.
//
// [Members] runs on the leader. It admits and promotes nodes, and removes them on request or when
// they are lost. [Membership] runs on every node. It requests admission, reports address changes to
// the leader, and stops the node after its removal.
//
// A node joins in three steps:
//
//  1. [Applicant.Enrol] obtains a certificate and the cluster key.
//  2. [Membership.Join] requests admission, and [Members.Admit] adds the node as a non-voter.
//  3. [Members.PromoteReady] promotes it to voter once it has caught up.
//
// A removal starts in [Members.Remove]. Its three steps are described at the top of remove.go. The rule for every
// change of the voters is at the top of storing.go.
//
// [Table] holds the latest status of each member, and [Losses] logs those that stop responding.
//
// Package certs signs certificates, and package leadership chooses leaders. This package changes
// the Raft configuration only through the [Raft] interface.
//
// It does not use hashicorp/raft-autopilot, which keeps its own server list and changes the
// configuration without checking the previous index. Cluster keys, disk space and removals that are
// committed to the log would all have to be built around it.
package members
