// Package ctrlc ends a program by SIGINT after it has caught Ctrl-C and cleaned up. It also protects a server's
// cleanup from a repeated SIGTERM.
//
// A shell continues its script or loop if a command exits by itself, even with code 130. It stops only if the
// signal has ended the command. Recording the signal and raising it are separate steps, so that a command line
// that runs inside another program never ends that program.
package ctrlc

import (
	"os"
	"sync/atomic"
)

var recorded atomic.Bool

// Record makes a later call of [Exit] raise SIGINT. It has no other effect.
func Record() { recorded.Store(true) }

// Exit ends the process by SIGINT if [Record] was called, and otherwise with code. Only a program's main
// function may call it.
func Exit(code int) {
	if recorded.Load() {
		raise()
	}
	os.Exit(code)
}
