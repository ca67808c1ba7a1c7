//go:build linux || darwin

package reader_test

import (
	"context"
	"log"
	"os"

	"github.com/cpctl/cpctl/pkg/embedded"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/reader"
)

// exampleMember starts a cluster of one member, and writes the requests. It returns the member's
// data directory, its published files, and the secret that the last request generated.
func exampleMember(requests ...*mutation.Request) (dir string, files *reader.Cache, secret string, stop func()) {
	dir, err := os.MkdirTemp("/tmp", "cpctl") // TMPDIR may be too long for the socket
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	m, err := embedded.Start(ctx, embedded.Config{Dir: dir, Name: "a", Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	for _, req := range requests {
		answer, err := m.Client().Write(ctx, req)
		if err != nil {
			log.Fatal(err)
		}
		secret = answer.Secret
	}
	r, err := reader.Open(dir)
	if err != nil {
		log.Fatal(err)
	}
	return dir, reader.NewCache(r), secret, func() {
		m.Close()
		os.RemoveAll(dir)
	}
}
