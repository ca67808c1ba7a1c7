// Package mirrorwire defines how a mirror talks to a node. A mirror calls [Admit] to exchange its
// token for a short-lived certificate, [Dial] to open a stream, and [Stream.Next] to receive from it.
// Package feed implements the node's side.
//
// A stream is a TLS connection with the ALPN protocol [ALPN]. Each frame consists of a type (one
// byte), the length of the payload (uint32, big endian) and the payload. Frequent frames have a
// binary payload, and rare ones have JSON, so that later versions can add fields.
//
//	mirror  have* hello, then (ack | uses)* goodbye?
//	node    welcome update, then (update | heartbeat | cluster)*
//	update  (reset | put | delete | keys)* commit
//
// The node may send a goodbye at any point, and then closes the connection. While it prepares a
// large update, it sends keepalives, which the decoder skips.
//
// The mirror starts with the digest of each tenant that it has, and the first update replaces the
// tenants that differ. The node therefore needs no history, and restores and recoveries need no
// special case. An update takes effect only at its commit, which carries the digest of everything
// that the mirror should then have.
//
// A mirror does not know which node certificates are revoked. A stolen node can therefore pose as a
// member until its CA is retired.
//
// The platform's own keyset is treated like a tenant with the slug "global".
package mirrorwire
