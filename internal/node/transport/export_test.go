package transport

import "github.com/hashicorp/raft"

// SetCallBytes sets a follower's size limit, so that a test needs no large entries to reach it.
func (t *Transport) SetCallBytes(id raft.ServerID, most int) { t.sizes.set(id, most) }
