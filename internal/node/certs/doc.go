// Package certs issues, renews and revokes the cluster's certificates.
//
// A [Holder] runs on every node and renews that node's certificate. Start reading at
// [Holder.KeepValid]. An [Issuer] acts only on the leader. It signs and revokes certificates,
// manages tokens and rotates the CA. Start reading at [Issuer.Enrol].
//
// Package clusterinfo reads the certificate records, and package pki implements the cryptography.
// Package members manages membership: a node gets its certificate before it becomes a member.
package certs
