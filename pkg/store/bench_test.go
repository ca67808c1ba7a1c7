package store

import (
	"fmt"
	"reflect"
	"testing"
)

// benchPatch returns a 600-byte request for a typical web application with a few URIs.
func benchPatch() []byte {
	const host = "app-00001234.customers.example.com"
	return fmt.Appendf(nil, `{"client_name":"Application 1234 of the customer portal","description":"Signs customers in, and shows them their orders and invoices.",`+
		`"token_endpoint_auth_method":"none","redirect_uris":["https://%[1]s/oauth/callback","https://%[1]s/oauth/silent-renew","https://%[1]s/signin-oidc"],`+
		`"post_logout_redirect_uris":["https://%[1]s/signed-out"],"allowed_cors_origins":["https://%[1]s"],`+
		`"grant_types":["authorization_code","refresh_token"],"contacts":["owner-1234@example.com"]}`, host)
}

func benchClient(b *testing.B) *Client {
	c, err := CompleteClient(nil, "acme", "web", benchPatch())
	if err != nil {
		b.Fatal(err)
	}
	c.UID, c.Meta = sampleUID, sampleMeta()
	return c
}

// The following benchmarks measure the steps of a client update: the leader processes
// the request, every node processes the document, and the result is rendered for the
// caller.
func BenchmarkAmend(b *testing.B) {
	patch := benchPatch()
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Amend(nil, patch, nil, nil, nil); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkCompleteClient(b *testing.B) {
	patch := benchPatch()
	b.ReportAllocs()
	for b.Loop() {
		if _, err := CompleteClient(nil, "acme", "web", patch); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkEncode(b *testing.B) {
	c := benchClient(b)
	b.ReportAllocs()
	for b.Loop() {
		Encode(c)
	}
}

func BenchmarkNewDoc(b *testing.B) {
	doc := Encode(benchClient(b))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := NewDoc("tenants/acme/clients/web.json", doc); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkView(b *testing.B) {
	doc := Encode(benchClient(b))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := View(doc); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkRecordLine(b *testing.B) {
	r := Record{Sequence: 12345, ID: sampleUID, Time: sampleMeta().CreatedAt, Op: "client.create", Index: 9, Revision: 4, Names: []string{"client/acme/web"}}
	b.Run("written", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			r.Line()
		}
	})
	line := r.Line()
	b.Run("read", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := ReadRecord(line); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// BenchmarkReadClient compares DecodeDoc's line-based fast path with the full parser.
func BenchmarkReadClient(b *testing.B) {
	doc := Encode(benchClient(b))
	b.Run("lines", func(b *testing.B) {
		for b.Loop() {
			if !decodeCanonical(doc, reflect.ValueOf(new(Client)).Elem()) {
				b.Fatal("it is parsed")
			}
		}
	})
	b.Run("parsed", func(b *testing.B) {
		for b.Loop() {
			var dec decoder
			dec.decode(parse(doc, MaxDocument, &dec.fieldErrors), reflect.ValueOf(new(Client)).Elem(), reflect.Value{})
			if len(dec.fieldErrors) > 0 {
				b.Fatal(dec.fieldErrors)
			}
		}
	})
}

func BenchmarkDecodeDoc(b *testing.B) {
	doc := Encode(benchClient(b))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := DecodeDoc("tenants/acme/clients/web.json", doc); err != nil {
			b.Fatal(err)
		}
	}
}
