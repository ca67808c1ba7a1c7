// Package trusts exchanges JWTs from OIDC issuers for short-lived certificates, and manages the
// trusts that allow this. Everything here runs on the leader. Start reading at [Service.Login].
//
// A certificate from a trust has no record in the state. Its serial number begins with the trust's
// ID, so deleting the trust revokes it. A login records only a hash of the JWT, until the JWT
// expires. The state therefore does not grow with the number of logins.
//
// Logins are anonymous until the signature is verified. Up to that point they write nothing, wait
// only briefly, and cause at most one request to the issuer in each refetchInterval.
//
// go-oidc verifies signatures and decodes the standard claims. Its own key cache is not used,
// because it refetches the keys for every invalid signature, without a timeout or a size limit, and
// never drops a key that the issuer has withdrawn.
package trusts
