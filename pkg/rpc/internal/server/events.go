package server

import (
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc/internal/wire"
)

// This file has what the audit log says of calls, and outcome.go what it says of their outcomes. An event without a
// type is not recorded.

func ofWrite(r *mutation.Request) audit.Event {
	kind, _, _ := strings.Cut(string(r.Op), ".")
	target := kind + "/" + r.Tenant + "/" + r.Name
	switch {
	case kind == "tenant":
		target = "tenant/" + r.Name
	case kind == "key" && r.KID != "":
		target = "key/" + r.Tenant + "/" + r.KID
	case kind == "key":
		target = "keyset/" + r.Tenant
	}

	e := audit.Event{Type: string(r.Op), Target: target, RequestID: r.ID}
	if r.Op == mutation.OpKeyRotate { // in an emergency
		e.Message = r.Reason
	}
	return e
}

func ofExport(a *cluster.ExportRequest) audit.Event {
	if a.KID == "" {
		return audit.Event{Type: "key.export", Target: "keyset/" + a.Tenant}
	}
	return audit.Event{Type: "key.export", Target: "key/" + a.Tenant + "/" + a.KID}
}

func ofCheck(a *cluster.CheckRequest) audit.Event {
	if !a.Repair {
		return audit.Event{}
	}
	return audit.Event{Type: "check.repair", Target: "cluster"}
}

func ofRemove(a *cluster.RemoveRequest) audit.Event {
	return audit.Event{Type: "member.remove", Target: "node/" + a.Name, RequestID: a.RequestID}
}

func ofPromote(a *cluster.MemberRef) audit.Event {
	return audit.Event{Type: "member.promote", Target: "node/" + a.Name}
}

// ofLeave returns the event of a node that is told to leave. Its name is in the answer.
func ofLeave(a *cluster.LeaveRequest) audit.Event {
	return audit.Event{Type: "member.leave", Target: "cluster", RequestID: a.RequestID}
}

func ofAutoremove(a *cluster.AutoremoveRequest) audit.Event {
	switch {
	case a.Set == nil:
		return audit.Event{}
	case a.Set.After == 0:
		return audit.Event{Type: "autoremove.set", Target: "cluster", Message: "off"}
	}
	return audit.Event{Type: "autoremove.set", Target: "cluster",
		Message: fmt.Sprintf("after %s, while %d voters answer", a.Set.After, a.Set.MinVoters)}
}

func ofEnrol(a *cluster.EnrolRequest) audit.Event {
	return audit.Event{Type: "member.enrol", Target: "node/" + a.Name}
}

func ofAdmit(a *cluster.AdmitRequest) audit.Event {
	if a.Moved {
		return audit.Event{Type: "member.move", Target: "node/" + a.NodeID, Message: "to " + a.Address}
	}
	return audit.Event{Type: "member.admit", Target: "node/" + a.NodeID}
}

func ofCreateToken(a *cluster.TokenRequest) audit.Event {
	holder := access.Actor{Role: access.Role(a.Role), Name: a.Name, Tenant: a.Tenant}
	return audit.Event{Type: "token.create", Target: "token/" + a.ID, Message: "for " + holder.String()}
}

func ofRevokeToken(a *cluster.TokenRef) audit.Event {
	return audit.Event{Type: "token.revoke", Target: "token/" + a.ID}
}

// ofRenew leaves the target to the answer, which has the name.
func ofRenew(*cluster.RenewRequest) audit.Event { return audit.Event{Type: "cert.renew"} }

func ofRevoke(a *cluster.RevokeRequest) audit.Event {
	return audit.Event{Type: "cert.revoke", Target: "cert/" + a.Serial}
}

func ofRotate(a *cluster.RotateRequest) audit.Event {
	switch {
	case a.Look:
		return audit.Event{}
	case a.Retire:
		return audit.Event{Type: "authority.retire", Target: "cluster"}
	}
	return audit.Event{Type: "authority.rotate", Target: "cluster"}
}

func ofRekey(a *cluster.RekeyRequest) audit.Event {
	return audit.Event{Type: "rekey", Target: "cluster", RequestID: a.Roll}
}

// ofClusterKey returns the event of a node that fetches a cluster key from this one.
func ofClusterKey(a *cluster.ClusterKeyRequest) audit.Event {
	return audit.Event{Type: "clusterkey.give", Target: "clusterkey/" + a.KeyID}
}

// ofNewcomer returns the event of a newcomer with a token: a node that enrols, or an
// operator who logs in.
func ofNewcomer(a *cluster.EnrolRequest) audit.Event {
	switch {
	case a.NodeID == "":
		return audit.Event{Type: "login"} // the record of the token has the name
	case a.Name == "":
		return audit.Event{Type: "member.enrol"}
	}
	return audit.Event{Type: "member.enrol", Target: "node/" + a.Name}
}

func ofTransfer(a *cluster.TransferRequest) audit.Event {
	e := audit.Event{Type: "leadership.transfer", Target: "cluster"}
	if a.Name != "" {
		e.Target = "node/" + a.Name
	}
	return e
}

// streamEvents has the streams that are recorded, by their name on the wire.
var streamEvents = map[string]func(*wire.StreamRequest) audit.Event{
	"snapshot": func(*wire.StreamRequest) audit.Event { return audit.Event{Type: "snapshot.save", Target: "cluster"} },
	"state":    func(*wire.StreamRequest) audit.Event { return audit.Event{Type: "state.give", Target: "cluster"} },

	wire.StreamRestore:            ofRestore,
	wire.StreamRestoreWithoutKeys: ofRestore,
	wire.StreamApply:              ofApply,
}

func ofRestore(r *wire.StreamRequest) audit.Event {
	var options []string
	if r.Op == wire.StreamRestoreWithoutKeys {
		options = append(options, "without keys")
	}
	if r.Restore.ReinstateRevoked {
		options = append(options, "with --reinstate-revoked")
	}
	return audit.Event{Type: "restore", Target: "cluster", RequestID: r.Restore.RequestID, Message: strings.Join(options, ", ")}
}

func ofApply(r *wire.StreamRequest) audit.Event {
	a := r.Apply
	switch {
	case a == nil, a.DryRun:
		return audit.Event{}
	case a.Undo > 0:
		return audit.Event{Type: "undo", Target: "cluster", RequestID: a.RequestID, Message: fmt.Sprintf("revision %d", a.Undo)}
	case a.Restore:
		return audit.Event{Type: "restore", Target: "cluster", RequestID: a.RequestID, Message: "in part"}
	}
	return audit.Event{Type: "apply", Target: "owner/" + a.Owner, RequestID: a.RequestID}
}
