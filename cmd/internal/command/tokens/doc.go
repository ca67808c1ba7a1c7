// Package tokens implements "cpctl mirror" and "cpctl gate". A mirror runs package mirror, to which a gate
// adds package gateserver. Start reading at mirror.go or gate.go, which define the commands.
//
// The subpackages have the other commands that only users of tokens need. A cluster runs without any of them.
package tokens
