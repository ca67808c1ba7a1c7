package wire

import "github.com/cpctl/cpctl/pkg/cluster"

// secretReply is a message that may contain a secret. The secret is cleared from memory
// as soon as possible. Copies in encoding/json and in the kernel cannot be cleared.
type secretReply interface {
	holdsSecret() bool
	wipe()
}

func (r *Reply[T]) holdsSecret() bool {
	switch v := any(r.Value).(type) {
	case *cluster.ExportAnswer:
		return v != nil
	case *cluster.ClusterKeyAnswer:
		return v != nil
	}
	return false
}

// wipe clears the secret after the reply was sent.
func (r *Reply[T]) wipe() {
	if r.holdsSecret() {
		any(r.Value).(interface{ Wipe() }).Wipe()
	}
}
