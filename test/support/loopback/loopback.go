// Package loopback gives tests loopback addresses of their own.
//
// All tests share the ports of 127.0.0.1. If a test releases one and needs it again, as when it restarts
// a server, another test may take it in between. Linux treats all of 127.0.0.0/8 as local, so such a test
// can use an IP address that no other test knows.
package loopback

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/cpctl/cpctl/internal/base/platform"
)

// Host returns one of eight million loopback IP addresses at random. On macOS, it returns 127.0.0.1,
// which is the only one there.
func Host() string {
	if !platform.Linux {
		return "127.0.0.1"
	}
	return fmt.Sprintf("127.%d.%d.%d", 64+rand.IntN(128), rand.IntN(256), 1+rand.IntN(254))
}

// FreeAddress returns a HOST:PORT on a new [Host], at which nothing listens.
func FreeAddress(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", Host()+":0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}
