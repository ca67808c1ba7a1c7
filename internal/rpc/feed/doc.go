// Package feed is a node's side of the mirror protocol. It admits mirrors, streams the node's state
// to them, and tracks what they have confirmed. Package mirrorwire defines the messages.
//
// The source of a stream is the node's sequence of immutable images. The state machine hands each
// image to an inbox and never waits for the feed. One goroutine takes the latest image from there
// and compares it with the previous one, which is called a round (round.go). A round encodes each
// changed document once, builds one update for each affected token, and appends a pointer to that
// update to the queue of each of the token's sessions. Mirrors of other tenants are not woken.
//
// Each session has a goroutine that writes its queue to the connection (send.go). Large updates are
// not encoded in advance: the session reads their documents from the image while it writes. The
// memory for a slow mirror is therefore bounded by the length of its queue, and the mirror is
// disconnected when the queue is full.
//
// The feed keeps a digest for each tenant and updates it in every round, so a mirror that reconnects
// costs one comparison per tenant. While no mirror is connected, the feed does no work at all.
//
// A mirror gets its certificate without a log entry, so starting many mirrors causes no writes. They
// share a queue with joins and logins, though, and a flood of one kind delays the others.
//
// Access is decided by the token's record in the image that is being sent (token.go). A gate is a
// mirror whose token entitles it only to redacted documents, which have their own digests (redact.go).
// Redacting is slow, so only a small round does it. In a large one, each gate's own session redacts its
// update and computes its digest, so that a revocation in another tenant does not wait for it.
//
// The node remembers its mirrors in a file (departed.go). It saves a mirror there before it sends
// anything, so that --wait-all still counts that mirror after a crash. A node whose disk is full
// therefore accepts only the mirrors that it already lists.
//
// Locks are taken in the order mirrorFile.mu, Feed.mu, then inbox.mu or session.mu. Only the first is
// held during I/O.
//
// Start reading at [Feed.Serve].
package feed
