package provider_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/test/poll"
)

// requestToken sends a client credentials request for the client shop, and returns the status.
func requestToken(p http.Handler, issuer, secret string) int {
	r := httptest.NewRequest("POST", issuer+"/oauth/token", strings.NewReader("grant_type=client_credentials"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.SetBasicAuth("shop", secret)
	w := httptest.NewRecorder()
	p.ServeHTTP(w, r)
	return w.Code
}

func TestUsageReportsShowWhenTheOldSecretIsUnused(t *testing.T) {
	t.Parallel()
	x := newTenant(t, "--grant-type client_credentials")
	// traffic sends requests with a secret until its last reported use is later than
	// after. It returns the last use of every secret.
	traffic := func(secret, id string, after time.Time) map[string]time.Time {
		uses := map[string]time.Time{}
		poll.Until(t, time.Minute, "the last use of "+id+" advances", func() bool {
			if status := requestToken(shared, x.issuer, secret); status != http.StatusOK {
				t.Fatalf("a token request with %s returns %d", id, status)
			}
			var list struct {
				Items []struct {
					ID  string
					Use time.Time `json:"last_reported_use"`
				}
			}
			if err := json.Unmarshal([]byte(x.cpctl("client", "secret", "list", "shop", "-t", x.slug, "-o", "json")), &list); err != nil {
				t.Fatal(err)
			}
			for _, item := range list.Items {
				uses[item.ID] = item.Use
			}
			return uses[id].After(after)
		})
		return uses
	}

	var rotated struct {
		Secret string `json:"client_secret"`
	}
	if err := json.Unmarshal([]byte(x.cpctl("client", "secret", "rotate", "shop", "-t", x.slug, "-o", "json")), &rotated); err != nil {
		t.Fatal(err)
	}
	if uses := traffic(x.secret, "s1", time.Now()); !uses["s2"].IsZero() {
		t.Errorf("before it is deployed, the new secret was used at %s", uses["s2"])
	}

	deployed := time.Now()
	first := traffic(rotated.Secret, "s2", deployed)
	if status := requestToken(shared, x.issuer, x.secret+"x"); status != http.StatusUnauthorized {
		t.Fatalf("a wrong secret returns %d", status)
	}
	second := traffic(rotated.Secret, "s2", time.Now())
	assert.False(t, second["s1"].After(deployed), "s1 was used at %s, want by %s", second["s1"], deployed)
	assert.False(t, second["s1"].IsZero(), "the last use of s1 is missing from %v", second)
	assert.True(t, second["s2"].After(first["s2"]), "s2 was used at %s, want after %s", second["s2"], first["s2"])
}

// BenchmarkUseReports compares the CPU time of client credentials requests with and without reports.
// It alternates between two providers, so that the machine's noise affects both alike.
func BenchmarkUseReports(b *testing.B) {
	const slug, issuer = "bench", "https://bench.example"
	var client struct {
		Secret string `json:"client_secret"`
	}
	must := func(out string, err error) []byte {
		if err != nil {
			b.Fatal(err)
		}
		return []byte(out)
	}
	must(testNode.Cpctl("tenant", "create", slug, "--issuer", issuer, "--set", "key_policy.alg=ES256"))
	must(testNode.Cpctl("key", "rotate", "-t", slug))
	must("", testNode.ExportKeys())
	must("", json.Unmarshal(must(testNode.Cpctl("client", "create", "shop", "-t", slug, "--grant-type", "client_credentials", "-o", "json")), &client))
	files, err := testNode.Files(context.Background())
	must("", err)

	var providers [2]*provider.Provider
	for i := range providers {
		providers[i], err = provider.New(files, provider.Options{
			DisableUseReports: i == 0, SecretKey: [32]byte{1}, Store: testStore, KeyDir: testNode.KeyDir(), Pages: http.NotFoundHandler(),
			Claims: func(context.Context, string, string) (map[string]any, error) { return nil, nil },
		})
		must("", err)
	}
	cpu := func() time.Duration {
		var usage syscall.Rusage
		must("", syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}

	const batch = 50
	var spent [2]time.Duration
	for b.Loop() {
		for i, p := range providers {
			before := cpu()
			for range batch {
				if status := requestToken(p, issuer, client.Secret); status != http.StatusOK {
					b.Fatalf("a token request returns %d", status)
				}
			}
			spent[i] += cpu() - before
		}
	}
	b.ReportMetric(float64(b.N*batch)/spent[0].Seconds(), "tokens/s-without")
	b.ReportMetric(float64(b.N*batch)/spent[1].Seconds(), "tokens/s-with")
	b.ReportMetric(100*(1-spent[0].Seconds()/spent[1].Seconds()), "%cost")
}
