//go:build linux || darwin

package embedded_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/embedded"
	"github.com/cpctl/cpctl/pkg/embedded/embeddedtest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/provider"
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

// This example issues a service's token in the member's own process.
func ExampleMember_SigningKey() {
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
	files, err := reader.Open(dir)
	if err != nil {
		log.Fatal(err)
	}

	var secretKey [32]byte
	rand.Read(secretKey[:])
	tokens, err := provider.New(files, provider.Options{
		SecretKey:          secretKey, // 32 random bytes, the same on all replicas
		SigningKey:         m.SigningKey,
		Store:              provider.NewMemory(),
		AllScopesByDefault: true,
		TypedAccessTokens:  true,
		Pages:              http.NotFoundHandler(), // people cannot log in
		Claims:             func(context.Context, string, string) (map[string]any, error) { return nil, provider.ErrNoUser },
	})
	if err != nil {
		log.Fatal(err)
	}

	var answer *mutation.Answer
	for _, req := range []*mutation.Request{
		{Op: mutation.OpTenantCreate, Name: "acme", Patch: []byte(`{"issuer": "https://id.example/acme", "gated": true}`)},
		{Op: mutation.OpKeyRotate, Tenant: "acme", Safe: true},
		{Op: mutation.OpClientCreate, Tenant: "acme", Name: "batch",
			Patch: []byte(`{"grant_types": ["client_credentials"], "audience": ["https://api.example"]}`)},
	} {
		if answer, err = m.Client().Write(ctx, req); err != nil {
			log.Fatal(err)
		}
	}

	r := httptest.NewRequest("POST", "https://id.example/acme/oauth/token", strings.NewReader("grant_type=client_credentials"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.SetBasicAuth("batch", answer.Secret)
	w := httptest.NewRecorder()
	tokens.ServeHTTP(w, r)
	fmt.Println(w.Code)
	// Output: 200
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
		token, err := first.JoinToken(ctx, name)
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

// This example revokes a client's secret, and confirms that no member or mirror still accepts it.
func ExampleMember_Client() {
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
	for _, req := range []*mutation.Request{
		{Op: mutation.OpTenantCreate, Name: "acme"},
		{Op: mutation.OpClientCreate, Tenant: "acme", Name: "batch", Patch: []byte(`{"grant_types": ["client_credentials"]}`)},
	} {
		if _, err := m.Client().Write(ctx, req); err != nil {
			log.Fatal(err)
		}
	}

	answer, err := m.Client().Write(ctx, &mutation.Request{
		Op: mutation.OpClientSecretRotate, Tenant: "acme", Name: "batch", Overlap: new(store.Duration(0)),
	})
	if err != nil {
		log.Fatal(err)
	}
	effect, err := m.Client().Wait(ctx, cluster.WaitRequest{Index: answer.Index, Tenants: []string{"acme"}})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("nodes that have confirmed:", effect.Nodes.Confirmed)
	// Output: nodes that have confirmed: 1
}
