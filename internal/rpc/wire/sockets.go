package wire

import "strings"

// SocketName returns a socket path in a form that is safe to pass to package net, which treats a
// leading @ as the name of an abstract socket.
func SocketName(path string) string {
	if strings.HasPrefix(path, "@") {
		return "./" + path
	}
	return path
}
