// Package leadership confirms and transfers leadership. A leader confirms that it still leads
// before it serves a read. It transfers leadership on request, when it is unfit to lead, and before
// it stops.
//
// Start reading at [Voters.Confirm] and at [Handover.Transfer], which implements
// "cpctl cluster transfer". The next leader is chosen in successors.go.
//
// Elections are left to Raft. The package accesses Raft, the other members and their clocks only
// through the interfaces in handover.go.
package leadership
