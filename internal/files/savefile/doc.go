// Package savefile atomically replaces files that the CLI writes, on every supported platform.
// Nodes use package disk instead. [CheckOutput] keeps commands from overwriting a node's files.
package savefile
