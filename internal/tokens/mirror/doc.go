// Package mirror runs a mirror: a process that publishes the files of some tenants, and optionally
// their signing keys, without being a member of the cluster. Start reading at [Mirror.Run].
//
// connect.go chooses a member and opens a stream, stagger.go and lookup.go keep a member or a name
// that hangs from delaying that, and follow.go receives from the stream. state.go takes each batch of
// updates through these steps, in this order:
//
//  1. Apply the updates to the copy in memory, and verify the digest.
//  2. Sync the copy, so that a reboot cannot return to a state older than the files.
//  3. Remove the key files that the new state does not allow.
//  4. Publish the files.
//  5. Write new key files. A signer therefore never has a key that the published key set lacks.
//  6. Call [Config.Enforce]. A gate aborts the requests that it would now refuse, and waits for their
//     handlers. If that takes too long, the mirror tries again at the next heartbeat.
//  7. Acknowledge the state to the member.
//
// A failed step is retried. It prevents the acknowledgment but not the other steps, because a
// revoked secret must stop working even if the disk is full. The exception is step 5, which waits for
// step 4. If the copy cannot be written, the outdated one is deleted. If it is damaged at the start,
// the mirror serves nothing until it has fetched a new one.
//
// Other programs may damage the files. Before each batch and at each heartbeat, files.go checks
// data/.applied, and from time to time it compares all files with the state.
//
// A mirror keeps serving through every failure to reach the cluster. It stops only when a member
// says that its token is revoked or its trust is deleted; see revoke.go. token.go reads the token
// file and handles the expiry of a gate's token, and stop.go has the shutdown.
package mirror
