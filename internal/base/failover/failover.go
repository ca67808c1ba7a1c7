// Package failover defines when a member's Raft timeouts are too long. The check of the settings and the cluster's
// status must agree on that, and neither imports the other.
package failover

import "time"

// MaxTimeout is the longest heartbeat or election timeout with which a failover is still useful. One voter with a
// longer one can delay every failover, because it refuses to vote for as long as it believes in the old leader.
const MaxTimeout = 30 * time.Second

// Reason marks a member with a longer timeout in the cluster's status. It lasts until the member is restarted, so
// every other reason takes precedence over it.
const Reason = "timeouts"
