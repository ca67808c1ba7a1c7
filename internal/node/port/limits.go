package port

import "time"

// These limits apply until a connection is handed to its protocol. Packages rpc and transport have
// their own limits.
const (
	// HandshakeTimeout limits the whole TLS handshake. A handshake takes two round trips, or about
	// a second on the slowest links.
	HandshakeTimeout = 5 * time.Second

	// maxHandshakes limits concurrent handshakes. Each uses about 40 KiB, and a member's handshake
	// takes a few milliseconds.
	maxHandshakes = 256

	// maxPacedHandshakes limits the concurrent handshakes of mirrors and enrolling clients. Only a
	// few of these run at a time, and the rest wait for their turn. See [pacer].
	maxPacedHandshakes = 1024

	// maxTurnWait is how long the handshake of a mirror or enrolling client waits for its turn. It
	// leaves enough of HandshakeTimeout to finish, so that an overloaded node spends no time on
	// handshakes that are about to time out.
	maxTurnWait = 2 * time.Second

	// acceptBacklog limits the connections per protocol that wait to be accepted. It exceeds the
	// number that all members open at once after an outage.
	acceptBacklog = 128

	// acceptTimeout is how long a connection may wait to be accepted. After that, the peer is
	// better off trying another node.
	acceptTimeout = 5 * time.Second
)
