//go:build linux || darwin

// Package node is the former import path of package provider/node.
//
// Deprecated: Use github.com/cpctl/cpctl/pkg/provider/node.
package node

import "github.com/cpctl/cpctl/pkg/provider/node"

// Node is an alias of [node.Node].
type Node = node.Node

// Main calls [node.Main].
func Main() { node.Main() }

// Foreground calls [node.Foreground].
func Foreground() (restore func()) { return node.Foreground() }

// Start calls [node.Start].
func Start(flags ...string) (*Node, error) { return node.Start(flags...) }
