package gate_test

import (
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"

	"github.com/cpctl/cpctl/pkg/gate"
	"github.com/cpctl/cpctl/pkg/reader"
)

// An API wraps its handler, which then sees only the callers that have a valid token with the scope.
func Example() {
	files, err := reader.Open("/var/lib/cpctl-mirror")
	if err != nil {
		log.Fatal(err)
	}
	g, err := gate.New(reader.NewCache(files), gate.Options{
		Tenant: "acme", Resource: "https://ledger.acme.example", Scopes: []string{"ledger:read"},
	})
	if err != nil {
		log.Fatal(err)
	}

	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(w, "Hello,", gate.From(r.Context()).Subject)
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:8080", g.Wrap(api)))
}

// Check is for a token that does not arrive in an HTTP request.
func ExampleGate_Check() {
	files, err := reader.Open("/var/lib/cpctl-mirror")
	if err != nil {
		log.Fatal(err)
	}
	g, err := gate.New(reader.NewCache(files), gate.Options{Tenant: "acme", Resource: "https://jobs.acme.example"})
	if err != nil {
		log.Fatal(err)
	}

	switch token, err := g.Check(os.Getenv("ACCESS_TOKEN")); {
	case err == nil:
		fmt.Println("admitted:", token.Subject)
	case errors.Is(err, gate.ErrInvalid), errors.Is(err, gate.ErrScope):
		fmt.Println("refused:", err)
	default:
		fmt.Println("the gate cannot decide, so try again later:", err)
	}
}
