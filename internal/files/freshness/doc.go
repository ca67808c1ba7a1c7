// Package freshness reads and writes data.fresh, the file next to data/ that records when a node
// or mirror last knew that its published files were current. "Current at time T" means that the
// files contain every change that the cluster had committed by T.
//
// The file holds a time and not an age, so the files keep aging after their publisher has stopped.
// The time is on the boot clock, which cannot be set and which keeps running while the machine is
// suspended. It is stored with the boot ID, so the age is unknown after a reboot, and the file does
// not need to be synced. The time is not in data/.applied, because each write to that file sends
// caching readers to the disk. Systems other than Linux use the wall clock and no boot ID.
//
// The package imports only the standard library, because pkg/reader uses it on every platform.
// Start reading at [Writer] and [Read].
package freshness
