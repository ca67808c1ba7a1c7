package live

// These are the names of the protocols on a node's port, and the maximum size of a message in bytes, for
// tests that use a raw connection. They are copies, because other releases depend on these values.
const (
	ProtocolRPC    = "cpctl-rpc/1"
	ProtocolStream = "cpctl-stream/1"
	ProtocolEnrol  = "cpctl-enrol/1"

	MaxFrame = 1 << 20
)
