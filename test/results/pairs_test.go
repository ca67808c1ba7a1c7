//go:build linux || darwin

package results

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

const createClient = "client create job -t acme --grant-type client_credentials"

// In each form, a mark appears in the output for one situation of a pair, and not for the other.
func TestPairsDifferInEveryForm(t *testing.T) {
	run := func(lines ...string) func(*lab) { return func(l *lab) { l.must(lines...) } }
	stopN3 := func(l *lab) { l.stop("n3") }

	for _, tt := range []struct {
		name          string
		setup, change func(*lab) // run before the first and the second command; may be nil
		first, second string     // second defaults to first
		marksFirst    bool       // the marks belong to the first situation instead of the second

		// The marks are regular expressions for stdout followed by stderr. terminal and json default to pipe.
		terminal, pipe, json string
	}{
		{
			name:     "valid and expired secret",
			setup:    run(createClient, "client secret rotate job -t acme --overlap 1m"),
			change:   func(*lab) { time.Sleep(3 * time.Minute) },
			first:    "client secret list job -t acme",
			terminal: `s1 +expired .* 2m ago `,
			pipe:     `s1 +expired .* 2m +unknown`,
			json:     `"state": "expired"`,
		},
		{
			name:  "active and revoked key",
			setup: run("key rotate -t acme"),
			change: func(l *lab) {
				l.must("key revoke --yes " + strings.Fields(l.must("key list -t acme -o name").stdout)[0])
			},
			first:    "key list -t acme",
			terminal: `(?s)VERIFIES\n.* revoked +\w+ +no +no\n`,
			pipe:     `(?s)EXPIRES\n.* revoked +\w+ +-\n`,
			json:     `"state": "revoked"`,
		},
		{
			name:   "scheduled and rotated",
			setup:  run("key rotate -t acme"),
			first:  "key rotate -t acme",
			second: "key rotate -t acme --wait",
			pipe:   `key \S+ is now active`,
			json:   `"state": "retiring"`,
		},
		{
			name:       "dry and real deletion",
			setup:      run(createClient),
			first:      "client delete job -t acme --dry-run",
			second:     "client delete job -t acme --yes",
			marksFirst: true,
			pipe:       `\(dry run\)`,
			json:       `"dry_run": true`,
		},
		{
			name:       "dry and real key rotation",
			first:      "key rotate -t acme --dry-run",
			second:     "key rotate -t acme",
			marksFirst: true,
			pipe:       `\(dry run\)`,
			json:       `"dry_run": true`,
		},
		{
			name:       "dry and real creation",
			first:      "scope create orders -t acme --dry-run",
			second:     "scope create orders -t acme",
			marksFirst: true,
			pipe:       `dry run`,
		},
		{
			name:       "dry and real offline restore",
			setup:      run("snapshot save a.tgz", "cluster export-key --out a.key"),
			first:      "restore a.tgz --offline --name n9 --data-dir new --cluster-key-file a.key --dry-run",
			second:     "restore a.tgz --offline --name n9 --data-dir new --cluster-key-file a.key",
			marksFirst: true,
			pipe:       `(?s)would be valid again.*would have the old one's signing keys.*mirrors or gates, they would get`,
		},
		{
			name:   "complete and partial list of mirrors",
			setup:  (*lab).grow,
			change: stopN3,
			first:  "cluster mirrors",
			pipe:   `node n3 are unknown`,
			json:   `"unknown": \{\s+"n3": `,
		},
		{
			name:  "complete and partial cluster",
			setup: (*lab).grow,
			change: func(l *lab) {
				stopN3(l)
				time.Sleep(2 * time.Second) // simulated time for the next poll
			},
			first: "cluster health",
			pipe:  `node n3 is lost`,
			json:  `"lost": "n3"`,
		},
		{
			name:  "deleted and absent",
			setup: run(createClient),
			first: "client delete job -t acme --yes --ignore-not-found",
			pipe:  `client/acme/job not found`,
		},
		{
			name:   "archive with and without a session revocation",
			setup:  run("snapshot save a.tgz"),
			change: run("session revoke -t acme --all --yes"),
			first:  "snapshot diff a.tgz",
			pipe:   `session_revocations`,
		},
		{
			name:   "archive with and without a scheduled rotation",
			setup:  run("key rotate -t acme", "snapshot save a.tgz"),
			change: run("key rotate -t acme"),
			first:  "snapshot diff a.tgz",
			pipe:   `rotation\.effective_at`,
		},
	} {
		for _, form := range []struct{ name, flags, mark string }{
			{"terminal", "", cmp.Or(tt.terminal, tt.pipe)},
			{"pipe", "", tt.pipe},
			{"json", " -o json", cmp.Or(tt.json, tt.pipe)},
		} {
			t.Run(tt.name+"/"+form.name, func(t *testing.T) {
				withLab(t, func(l *lab) {
					observe := func(prepare func(*lab), line string) string {
						l.terminal = false
						if prepare != nil {
							prepare(l)
						}
						l.terminal = form.name == "terminal"
						r := l.must(line + form.flags)
						return r.stdout + r.stderr
					}
					plain := observe(tt.setup, tt.first)
					marked := observe(tt.change, cmp.Or(tt.second, tt.first))
					if tt.marksFirst {
						plain, marked = marked, plain
					}
					assert.Regexp(l.t, form.mark, marked)
					assert.NotRegexp(l.t, form.mark, plain)
				})
			})
		}
	}
}
