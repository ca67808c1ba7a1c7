package recovery

// Advice returns instructions for recovering a node with a damaged data directory. others is the
// number of other members, or negative if unknown.
func Advice(name, dir string, others int) string {
	const noOther = "there is no other member to copy from: "
	alone := "if cluster.key is missing, restore it from your copy; if tls/ is missing,\n" +
		"cpctl recover run --dir " + dir + " recreates it without losing data; otherwise keep\n" +
		"this directory and restore your newest archive into an empty one as a new cluster, using your copy of cluster.key\n" +
		"(cpctl restore FILE --offline --data-dir DIR --cluster-key-file cluster.key --require-authentic); without that key\n" +
		"the private keys in the archive cannot be decrypted"
	rejoin := "to recover this node: stop it, remove it using another member (cpctl cluster remove " + name + "),\n" +
		"empty its data directory and join it again"

	switch {
	case others < 0:
		return rejoin + ";\nif the cluster has no other member: " + alone
	case others == 0:
		return noOther + alone
	}
	return rejoin
}
