package recovery

// Advice says how a node comes back whose data directory is damaged. others is how many
// more nodes the cluster has, negative if that is not known.
func Advice(name, dir string, others int) string {
	const noOther = "there is no other member to copy from: "
	alone := "if cluster.key is missing, put your copy of it back; if tls/ is,\n" +
		"cpctl recover run --dir " + dir + " replaces it, and the cluster continues with all that is here; else keep\n" +
		"this directory, and restore your newest archive as a new cluster in an empty one, with your copy of cluster.key\n" +
		"(cpctl restore FILE --offline --data-dir DIR --cluster-key-file cluster.key --require-authentic); without that key\n" +
		"the private keys in the archive stay closed"
	rejoin := "to bring this node back: stop it, remove it at another member (cpctl cluster remove " + name + "),\n" +
		"empty its data directory and join it again"

	switch {
	case others < 0:
		return rejoin + ";\nif the cluster has no other member: " + alone
	case others == 0:
		return noOther + alone
	}
	return rejoin
}
