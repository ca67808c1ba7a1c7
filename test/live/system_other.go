//go:build !linux

package live

import (
	"errors"
	"net/netip"
	"os"
	"syscall"
)

// This file only lets the package and its importers compile on macOS, where [New] skips the test.

const closeOnExec = 0

func killWithThread(*syscall.SysProcAttr) {}

func onMainThread() bool { return false }

func namespacesMissing() error { return errors.New("they need Linux") }

func unshareNetwork(netip.Addr) (*os.File, error) { return nil, namespacesMissing() }
