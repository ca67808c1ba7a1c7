// Package savefile replaces the files of the command line as a whole, on every system that
// it runs on. A node has package disk for that. [CheckOutput] keeps commands from writing
// over the files of a node.
package savefile
