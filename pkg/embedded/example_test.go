//go:build linux || darwin

package embedded_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/embedded"
	"github.com/cpctl/cpctl/pkg/embedded/embeddedtest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// The manual quotes the functions of this file.

// This example creates a cluster of one member and a client in it, and reads the client from the files.
func Example() {
	dir, err := os.MkdirTemp("/tmp", "cpctl")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	m, err := embedded.Start(ctx, embedded.Config{Dir: dir, Name: "a", Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()

	_, err = m.Client().Write(ctx, &mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	if err != nil {
		log.Fatal(err)
	}
	answer, err := m.Client().Write(ctx, &mutation.Request{
		Op: mutation.OpClientCreate, Tenant: "acme", Name: "batch",
		Patch: []byte(`{"grant_types": ["client_credentials"]}`),
	})
	if err != nil {
		log.Fatal(err)
	}

	files, err := reader.Open(dir)
	if err != nil {
		log.Fatal(err)
	}
	client, err := files.Client("acme", "batch")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(answer.Name, answer.Outcome, client.CheckSecret([]byte(answer.Secret), time.Now()))
	// Output: client/acme/batch created true
}

// createJoinToken does what "cpctl token create --role node --name NAME" does.
func createJoinToken(ctx context.Context, m *embedded.Member, name string) ([]byte, error) {
	token, err := pki.NewToken()
	if err != nil {
		return nil, err
	}
	created, err := m.Client().CreateToken(ctx, cluster.TokenRequest{
		ID: token.ID, Hash: token.Hash(), Role: "node", Name: name, TTL: store.Duration(time.Hour),
	})
	if err != nil {
		return nil, err
	}
	token.CA, err = pki.Fingerprint([]byte(created.CA))
	return token.Encode(), err
}

// This example forms a cluster of three members. Each would normally run on its own machine.
func ExampleStart_join() {
	root, err := os.MkdirTemp("/tmp", "cpctl")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(root)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	first, err := embedded.Start(ctx, embedded.Config{Dir: filepath.Join(root, "a"), Name: "a", Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer first.Close()

	for _, name := range []string{"b", "c"} {
		token, err := createJoinToken(ctx, first, name)
		if err != nil {
			log.Fatal(err)
		}
		m, err := embedded.Start(ctx, embedded.Config{
			Dir: filepath.Join(root, name), Name: name, Listen: "127.0.0.1:0",
			Join: []string{first.Address()}, Token: token,
		})
		if err != nil {
			log.Fatal(err)
		}
		defer m.Close()
	}

	for { // new members become voters when they have caught up
		status, err := first.Client().Status(ctx)
		if err != nil {
			log.Fatal(err)
		}
		if status.CanLose == 1 {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	fmt.Println("the cluster can lose a member")
	// Output: the cluster can lose a member
}

func TestWithATemporaryMember(t *testing.T) {
	m, dir := embeddedtest.Start(t)
	files, err := reader.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := m.Client().Write(t.Context(), &mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"}); err != nil {
		t.Fatal(err)
	}
	if _, err := files.Tenant("acme"); err != nil {
		t.Error(err)
	}
}
