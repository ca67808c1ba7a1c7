// Package archive implements "cpctl snapshot" and "cpctl restore", which save the state of a
// cluster to an archive, inspect archives, and restore from them.
//
// Start reading at snapshot.go or restore.go. datadir.go implements "restore --offline".
// Package snapshot defines the archive format.
package archive
