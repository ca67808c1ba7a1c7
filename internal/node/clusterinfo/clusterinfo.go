package clusterinfo

import (
	"encoding/json"
	"fmt"

	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// ClusterInfo returns the cluster's ID, CA and keys, or the zero value before the cluster is initialized.
func ClusterInfo(img *store.Image) (f mutation.Found) {
	img.System(applier.ClusterPath, &f)
	return f
}

// Certificate returns the record of a certificate, the zero value if there is none.
func Certificate(img *store.Image, serial string) (c mutation.Certificate) {
	img.System(applier.CertPath(serial), &c)
	return c
}

// TrustOf returns the status of the trust that issued a certificate, if there is one.
func TrustOf(img *store.Image, serial string) (status mutation.TrustStatus, known bool) {
	known = img.System(applier.TrustStatusPath(pki.TrustOfSerial(serial)), &status)
	return status, known
}

// Leaving returns the member removals that are committed but not yet complete.
func Leaving(img *store.Image) (l mutation.LeavingNodes) {
	img.System(applier.LeavingPath, &l)
	return l
}

// ClusterKeys returns the active cluster key, followed during a rotation by the next or previous
// key. It returns nil before the cluster is initialized.
func ClusterKeys(img *store.Image) (keys []mutation.KeyName) {
	found := ClusterInfo(img)
	if found.ClusterID == "" {
		return nil
	}

	keys = append(keys, mutation.KeyName{ID: found.KeyID, Check: found.KeyCheck})
	rollover := Rollover(img)
	switch rollover.Phase {
	case mutation.RollBegun:
		keys = append(keys, rollover.Next)
	case mutation.RollSwitched:
		keys = append(keys, rollover.Old)
	}

	return keys
}

// InheritedRoll is the ID of a rotation that a rebuilt cluster began with, if its active key may be
// the very one that was about to be replaced. Finishing that rotation does not count as a rekey, so
// a rekey finishes it and then begins its own.
const InheritedRoll = "inherited"

// Rollover returns the progress of the cluster key rotation.
func Rollover(img *store.Image) (r mutation.Rollover) {
	img.System(applier.RekeyPath, &r)
	return r
}

// NewSystemMutation returns a mutation whose payload is value encoded as JSON.
func NewSystemMutation(kind mutation.Kind, value any) (mutation.Mutation, error) {
	b, err := json.Marshal(value)
	if err != nil {
		return mutation.Mutation{}, fmt.Errorf("%s: %w", kind, err)
	}
	return mutation.Mutation{Kind: kind, Payload: b}, nil
}

// maxName is the maximum length of a common name according to X.520.
const maxName = 64

// CheckNodeName validates the name of a node.
func CheckNodeName(name string) error { return CheckName("node name", name) }

// CheckName checks that name consists of letters, digits and, after the first character, ".", "_"
// and "-". Such names are easy to type and need no escaping in messages. what describes the name
// in errors.
func CheckName(what, name string) error {
	for i, r := range name {
		alphanumeric := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9')
		separator := i > 0 && (r == '.' || r == '_' || r == '-')
		if !alphanumeric && !separator {
			return store.Errorf(store.CodeInvalid, "invalid %s %q: must start with a letter or digit and contain only letters, digits and . _ -", what, name).WithHint("choose another with --name")
		}
	}

	if name == "" || len(name) > maxName {
		return store.Errorf(store.CodeInvalid, "%s must be 1 to %d characters long", what, maxName).WithHint("set it with --name")
	}
	return nil
}
