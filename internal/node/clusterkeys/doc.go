// Package clusterkeys holds a node's cluster keys and implements their rotation.
//
// The cluster key encrypts ("seals") the secrets in the state: private signing keys, the CA's key
// and the key for request digests. Every node stores it in cluster.key. During a rotation there are
// two keys. Only the active one encrypts, and both decrypt.
//
// [Keys.Watch] keeps a node's keys in sync with the state. [Keys.Rekey] rotates the key in steps,
// each of which is a command. Start reading there.
//
// Other packages decide what to encrypt. Package clusterinfo defines the labels.
package clusterkeys
