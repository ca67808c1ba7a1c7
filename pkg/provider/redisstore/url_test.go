package redisstore

import (
	"fmt"
	"math/rand/v2"
	"net/url"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// addressOf returns the address that a store would dial first, or "" if the URL is rejected.
func addressOf(serverURL string) string {
	serverURL = strings.TrimSpace(serverURL)
	parsed, err := parseURL(serverURL)
	if err != nil {
		return ""
	}
	if parsed.Query().Has("master_name") {
		if options, err := redis.ParseFailoverURL(serverURL); err == nil {
			return options.SentinelAddrs[0]
		}
	} else if options, err := redis.ParseURL(serverURL); err == nil {
		return options.Addr
	}
	return ""
}

// Connection errors quote the address, so a URL must either lead to the intended one, or be rejected with a
// constant error.
func TestNoErrorHasAPartOfThePassword(t *testing.T) {
	const tcp, socket = "127.0.0.1:1", "/nowhere/redis.sock"
	forms := []struct{ format, address string }{
		{format: "redis://:%s@" + tcp, address: tcp},
		{format: "redis://%s@" + tcp + "/0", address: tcp},
		{format: "rediss://ana:%s@" + tcp + "/0?read_timeout=5s", address: tcp},
		{format: "redis://:%s@" + tcp + "?master_name=main", address: tcp},
		{format: "redis://" + tcp + "?master_name=main&password=%s", address: tcp},
		{format: "redis://" + tcp + "?password=%s&master_name=main", address: tcp},
		{format: "unix://:%s@" + socket, address: socket},
		{format: "unix://ana:%s@" + socket + "?db=1", address: socket},
	}
	pieces := append(strings.Split(`/?#@:&=;%+[] "\`, ""), "%41", "secret", "Word", "12", "4711")
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		var password string
		for range 1 + random.IntN(6) {
			password += pieces[random.IntN(len(pieces))]
		}
		for _, form := range forms {
			serverURL := fmt.Sprintf(form.format, password)
			if got := addressOf(serverURL); got == "" {
				if _, err := Open(serverURL, ""); err != errInvalidURL {
					t.Fatalf("Open(%q) = %v, want errInvalidURL", serverURL, err)
				}
			} else if got != form.address {
				t.Fatalf("%q leads to %q, want %q or an error", serverURL, got, form.address)
			}

			encoded := fmt.Sprintf(form.format, url.QueryEscape(password))
			if got := addressOf(encoded); got != form.address {
				t.Fatalf("%q leads to %q, want %q", encoded, got, form.address)
			}
		}
	}
}

func TestURLMayHaveAnUnambiguousAtSign(t *testing.T) {
	for serverURL, want := range map[string]string{
		"redis://:p@ss@127.0.0.1:1/0":                        "127.0.0.1:1",
		"redis://127.0.0.1:1?master_name=main&password=p@ss": "127.0.0.1:1",
		"unix:///run/redis@main.sock":                        "/run/redis@main.sock",
		"unix://:password@/run/redis@main.sock":              "/run/redis@main.sock",
	} {
		if got := addressOf(serverURL); got != want {
			t.Errorf("%q leads to %q, want %q", serverURL, got, want)
		}
	}
}

func TestURLErrorNamesTheCauseIfThatIsSafe(t *testing.T) {
	for serverURL, want := range map[string]string{
		"redis://127.0.0.1:1?timeout=5s":            "unexpected option: timeout",
		"redis://:hunter2@127.0.0.1:1?master_name=": "master_name must not be empty",
		"redis://:hunter2@127.0.0.1:1?timeout=5s":   "unknown or invalid option",
		"redis://:/hunter2@127.0.0.1:1":             "percent-encoding",
	} {
		if _, err := Open(serverURL, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Open(%q) = %v, want an error with %q", serverURL, err, want)
		}
	}
}
