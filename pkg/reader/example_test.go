package reader_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// exampleDir creates a node's published files, with one tenant and one client.
func exampleDir() (dir string, remove func()) {
	dir, err := os.MkdirTemp("", "cpctl-example")
	if err != nil {
		log.Fatal(err)
	}
	files, err := publish.Open(publish.Config{Dir: dir, ClusterID: "0b5e7a52-3c1d-4f6e-9a80-2d4c6e8f1a3b"})
	if err != nil {
		log.Fatal(err)
	}

	tx := store.NewImage().Begin()
	for path, doc := range map[string]any{
		store.TenantPath("acme"): &store.Tenant{
			FormatVersion: "1.0", Kind: "tenant", Slug: "acme", UID: "t1", State: "active",
			Issuer: "https://id.acme.example", Meta: store.Meta{CreateRevision: 1, Revision: 1},
		},
		store.ClientPath("acme", "web"): &store.Client{
			FormatVersion: "1.0", Kind: "client", Tenant: "acme", ClientID: "web", Enabled: true, ApplicationType: "web",
			RedirectURIs: []string{"https://app.acme.example/cb"}, Meta: store.Meta{CreateRevision: 1, Revision: 1},
		},
	} {
		if err := tx.Load(path, store.Encode(doc)); err != nil {
			log.Fatal(err)
		}
	}
	tx.Advance()
	img, _ := tx.Freeze(1, 1)
	files.Start(img)
	if err := files.Wait(context.Background(), 1); err != nil {
		log.Fatal(err)
	}

	return dir, func() {
		files.Close()
		os.RemoveAll(dir)
	}
}

// An authorization server reads the client on every request.
func ExampleReader_Client() {
	dir, remove := exampleDir() // in production, the node's --data-dir
	defer remove()

	r, err := reader.Open(dir)
	if err != nil {
		log.Fatal(err)
	}
	client, err := r.Client("acme", "web")
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(client.Enabled, client.AllowsRedirect("https://app.acme.example/cb"))
	// Output: true true
}

// Read related documents in one view, so that they all come from the same state.
func ExampleReader_View() {
	dir, remove := exampleDir()
	defer remove()

	r, err := reader.Open(dir)
	if err != nil {
		log.Fatal(err)
	}
	var issuer string
	var clients []string
	marker, err := r.View(func(v *reader.View) error {
		tenant, err := v.Tenant("acme")
		if err != nil {
			return err
		}
		issuer = tenant.Issuer
		clients, err = v.Clients("acme")
		return err
	})
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(issuer, clients, marker.Settled)
	// Output: https://id.acme.example [web] true
}

// A server that keeps documents in memory waits for the next change.
func ExampleReader_Changed() {
	dir, remove := exampleDir()
	defer remove()

	r, err := reader.Open(dir)
	if err != nil {
		log.Fatal(err)
	}
	marker, err := r.Changed(context.Background(), reader.Marker{}) // returns at once for the zero Marker
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("revision", marker.Revision)

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Millisecond)
	defer cancel()
	_, err = r.Changed(ctx, marker) // times out, because nothing changes
	fmt.Println(err)
	// Output:
	// revision 1
	// context deadline exceeded
}

// Redirect URIs are compared character by character. A native application may use any
// port of the loopback interface.
func ExampleClient_AllowsRedirect() {
	client := &reader.Client{ApplicationType: "native", RedirectURIs: []string{"http://127.0.0.1/cb"}}

	fmt.Println(client.AllowsRedirect("http://127.0.0.1:49152/cb"))
	fmt.Println(client.AllowsRedirect("http://127.0.0.1:49152/cb/"))
	// Output:
	// true
	// false
}
