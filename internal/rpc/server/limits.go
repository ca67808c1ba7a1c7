package server

import (
	"time"
)

// Limits on rejected connections.
const (
	// maxRefusalAnswers limits how many rejected connections are sent a reason concurrently.
	maxRefusalAnswers = 64
	// refusalTimeout is the time for the caller to send a request and to read the
	// reason.
	refusalTimeout = 5 * time.Second
)

// Limits on streams.
const (
	headTimeout = 5 * time.Second // time to receive the first chunk, which holds the request
	maxDrain    = 4 << 30         // bytes to read and discard from a rejected archive

	// drainDiscount is how many bytes of a denied upload cost as much as one byte of a response. The
	// largest apply then delays the caller's next request by about three seconds.
	drainDiscount = 4

	// queueTimeout limits the wait for a quota or a queue. It is shorter than wire.StreamStall, so that
	// the client gets "unavailable" before its upload times out with an unknown outcome.
	queueTimeout = 20 * time.Second
)

// Limits on concurrent applies, diffs and undos of remote callers. An apply takes several times its
// size in memory, and the size is not known in advance. So each apply waits in one queue before its
// manifests are read, and in a second one as soon as they exceed largeApply bytes.
const (
	maxApplies      = 16
	applyShare      = 2 // for each group of callers; see queueGroup
	largeApply      = 1 << 20
	maxLargeApplies = 2 // one for each tenant, trust or other identity
)

// Memory that a caller's quota is charged for a response.
const (
	documentMemory = 256 << 10 // a document cannot be larger than the command that wrote it
	streamMemory   = 256 << 10 // the buffers for a stream's chunks
	pollMemory     = 128 << 10 // less than a full page, because these calls mostly wait for a few new records
)

// Limits on HTTP requests.
const (
	httpHead         = 16 << 10         // bytes in the request line and headers
	httpIdle         = 2 * time.Minute  // idle time before a connection is closed
	httpBody         = 30 * time.Second // time to receive the body
	httpRetryTimeout = 10 * time.Second // time to wait for a leader
	httpPause        = 100 * time.Millisecond
)
