//go:build integration

package attacks

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"testing"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
)

// Readers, operators and auditors can neither save nor restore an archive on
// any node, whatever identity they claim.
func TestArchivesAreDeniedToUnprivilegedRoles(t *testing.T) {
	t.Parallel()
	c := found(t, 2)
	admin := c.client(c.user(access.Admin, "ada", ""), 0)
	var archive bytes.Buffer
	if _, err := admin.Snapshot(t.Context(), &archive); err != nil {
		t.Fatalf("an administrator: %v", err)
	}
	c.Must(c.Servers(0), "tenant", "create", "later")
	b := c.write(t)
	for name, who := range map[string]struct {
		role   access.Role
		tenant string
	}{"a reader": {access.Reader, ""}, "an operator": {access.Operator, ""}, "an operator of acme": {access.Operator, "acme"}, "an auditor": {access.Auditor, ""}} {
		for node := range c.Nodes {
			cert := c.user(who.role, "ana", who.tenant)
			honest := rpc.NewClient(rpc.Options{Servers: []string{c.at(node)}, Credentials: &cert})
			if _, err := honest.Snapshot(t.Context(), io.Discard); !errors.Is(err, store.ErrDenied) {
				t.Errorf("%s saves a snapshot: %v", name, err)
			}
			if _, err := honest.Restore(t.Context(), bytes.NewReader(archive.Bytes()), cluster.RestoreRequest{}); !errors.Is(err, store.ErrDenied) {
				t.Errorf("%s restores: %v", name, err)
			}
			honest.Close()
			for _, op := range []string{"snapshot", "restore", "", "recover", "../restore"} {
				w := c.dial(t, cert, node, live.ProtocolStream)
				head, err := json.Marshal(map[string]any{"op": op, "from": access.Local("0"), "timeout_ms": 20000, "restore": map[string]any{"request_id": "forged", "no_time": true}})
				if err != nil {
					t.Fatal(err)
				}
				payload := chunk(head)
				if op == "restore" {
					for rest := archive.Bytes(); ; rest = rest[min(len(rest), 100_000):] {
						payload = append(payload, chunk(rest[:min(len(rest), 100_000)])...)
						if len(rest) == 0 {
							break
						}
					}
				}
				if _, err := w.Write(payload); err != nil {
					t.Fatal(err)
				}
				received, err := io.ReadAll(w.r)
				if want := `"code":"denied"`; op == "snapshot" || op == "restore" {
					if !bytes.Contains(received, []byte(want)) || len(received) > 1000 {
						t.Errorf("%s, who claims to be root, asks for a %s and hears %.200q, %v", name, op, received, err)
					}
				} else if !bytes.Contains(received, []byte(`"code":"invalid"`)) {
					t.Errorf("%s asks for %q and hears %.200q, %v", name, op, received, err)
				}
				w.Close()
			}
		}
	}
	b.More(t, 5)
	if r := c.Cpctl(c.Servers(0), nil, "tenant", "get", "later"); r.Exit != 0 {
		t.Errorf("the archive was restored: exit %d\n%s", r.Exit, r.Stderr)
	}
}
