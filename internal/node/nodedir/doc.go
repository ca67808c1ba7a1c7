// Package nodedir manages the data directory of a node: the identity of the node, its keys
// and certificate, the lock, and the modes and owners that keep other users out.
//
//	lock              locked by the running node
//	node.running      exists while "cpctl node" runs, and after a crash
//	node.json         the Identity
//	cluster.key       the cluster keys, which encrypt stored secrets
//	tls/              the credentials: node.key, node.crt, ca.crt
//	raft/, data/      belong to other packages
//
// With unlock keys, cluster.key and tls/node.key are encrypted; see [Dir.Convert].
//
// Other packages keep small records in it with SaveRecord. The package does not know
// the content of raft/ and data/, nor how a node joins or leaves a cluster.
//
// Start reading at [Open].
package nodedir
