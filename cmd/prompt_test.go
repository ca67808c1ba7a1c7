package cmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestPrompts(t *testing.T) {
	for _, tt := range []struct {
		name, args, stdin string
		code              int
		out, err          string
		asked             int // requests
	}{
		{"a tenant by its slug", "tenant delete acme", "acme\n", 0, "tenant/acme deleted\n",
			"all its clients, scopes and keys go with it: 2 clients, 1 scope, 2 keys\non the local node (cluster of 2 nodes): delete tenant \"acme\"? type acme to confirm: " +
				"no archive is known: a node runs an earlier version\n", 1},
		{"yes is no slug", "tenant delete acme", "yes\n", 2, "",
			"all its clients, scopes and keys go with it: 2 clients, 1 scope, 2 keys\non the local node (cluster of 2 nodes): delete tenant \"acme\"? type acme to confirm: cpctl: not confirmed; nothing was changed\n", 0},
		{"a client by yes", "client delete web -t acme", "y\n", 0, "client/acme/web deleted\n", "on the local node (cluster of 2 nodes): delete client \"web\" of tenant \"acme\"? [y/N] ", 1},
		{"nothing is no", "client delete web -t acme", "\n", 2, "", "on the local node (cluster of 2 nodes): delete client \"web\" of tenant \"acme\"? [y/N] cpctl: not confirmed; nothing was changed\n", 0},
		{"the end of input is no", "client delete web -t acme", "", 2, "", "on the local node (cluster of 2 nodes): delete client \"web\" of tenant \"acme\"? [y/N] cpctl: not confirmed; nothing was changed\n", 0},
		{"each of several", "client delete web batch -t acme", "n\ny\n", 2, "client/acme/batch deleted\n",
			"on the local node (cluster of 2 nodes): delete client \"web\" of tenant \"acme\"? [y/N] cpctl: not confirmed; nothing was changed\non the local node (cluster of 2 nodes): delete client \"batch\" of tenant \"acme\"? [y/N] ", 1},
		{"--no-input", "client delete web -t acme --no-input", "y\n", 2, "",
			"cpctl: refusing to delete client \"web\" of tenant \"acme\" without confirmation; pass --yes\n", 0},
		{"a dry run destroys nothing", "tenant delete acme --dry-run", "", 0, "tenant/acme would be deleted (dry run)\n", "", 1},
		{"a rotation is not asked about", "key rotate -t acme", "", 0, "keyset/acme rotated\n", "", 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld()
			w.terminal, w.stdin = true, tt.stdin
			w.env["NO_COLOR"] = "1"
			w.run(strings.Fields(tt.args)...).want(t, tt.code, tt.out, tt.err)
			if len(w.requests) != tt.asked {
				t.Errorf("%d requests, want %d", len(w.requests), tt.asked)
			}
		})
	}
	t.Run("CPCTL_NO_INPUT", func(t *testing.T) {
		w := newWorld()
		w.terminal, w.env["CPCTL_NO_INPUT"] = true, "1"
		w.run("tenant", "delete", "acme").want(t, 2, "", "cpctl: refusing to delete tenant \"acme\" without confirmation; pass --yes\n")
	})
}

func TestRestoreAsksForTheLeader(t *testing.T) {
	path := filepath.Join(t.TempDir(), "b.tgz")
	if err := os.WriteFile(path, archive(t), 0o600); err != nil {
		t.Fatal(err)
	}
	w := newWorld()
	w.terminal, w.status, w.stdin = true, threeNodes, "n2\n"
	w.restores = &cluster.RestoreAnswer{ChangedTotal: 43, Revision: 4711, Difference: &cluster.Difference{Added: 31, Changed: 1, Removed: 11}, Breakdown: &cluster.Breakdown{
		Tenants:      []cluster.TenantDifference{{Tenant: "globex", Whole: "removed", Removed: 9}, {Tenant: "acme", Changed: 1, Removed: 2}, {Tenant: "hooli", Whole: "added", Added: 31}},
		TenantsTotal: 4, Gone: []string{"tenant/globex", "key/acme/k1", "client/acme/web"}, GoneTotal: 7}}
	w.restores.RevokedAccess = []store.Field{{Object: "tenant/globex", Path: "token t1", Message: "operator/bob"}}
	w.run("restore", path).want(t, 2, "", path+" is unauthenticated: it has no HMAC\n"+
		"the cluster now holds 128 tenants, 1904 clients, 700 scopes, 256 keys\n"+
		"compared with revision 4711: 31 added, 1 changed, 11 removed\n"+
		"tenant globex     removed with all it has: 9 documents\n"+
		"tenant acme       1 changed, 2 removed\n"+
		"tenant hooli      added: 31 documents\n"+
		"and               1 more tenant\n"+
		"gone afterwards   tenant/globex, key/acme/k1, client/acme/web and 4 more\n"+
		"loses access: operator/bob, because tenant/globex is removed or replaced (token t1)\n"+
		revocationsUnchecked+"\n"+
		"on the local node (cluster of 2 nodes): restore "+path+" over the whole state? type n1, the name of the leader, to confirm: cpctl: not confirmed; nothing was changed\n")
	if w.restored != nil {
		t.Error("restored all the same")
	}
	w.stdin = "n1\n"
	if r := w.run("restore", path); r.code != 0 || len(w.restored) == 0 {
		t.Errorf("exit %d: %s", r.code, r.err)
	}
}

func TestQuestionsNameTheCluster(t *testing.T) {
	ca := newIssuer(t)
	bound := ana()
	bound.Tenant = "acme"
	w := newWorld().at(t, ca.issue("production", ana(), noon, quarter), ca.issue("test", ana(), noon, quarter), ca.issue("shop", bound, noon, quarter))
	w.terminal = true
	for _, tt := range []struct{ name, variable, value, args, want string }{
		{"the current context", "", "", "", "production (3 nodes)"},
		{"a context in the command line", "", "", "--context test", "test (3 nodes)"},
		{"a context in the environment", "CPCTL_CONTEXT", "test", "", "test (3 nodes, from CPCTL_CONTEXT)"},
		{"an address in the command line", "", "", "-s h:1", "h:1 (cluster of 3 nodes)"},
		{"an address in the environment", "CPCTL_SERVER", "h:1", "", "h:1 (cluster of 3 nodes, from CPCTL_SERVER)"},
		{"a tenant in the environment", "CPCTL_TENANT", "acme", "", "production (3 nodes, tenant acme from CPCTL_TENANT)"},
		{"a node of this machine", "", "", "--data-dir /n2", "the node in /n2 (cluster of 3 nodes)"},
		{"somebody who may not see the members", "", "", "--context shop", "shop"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w.env[tt.variable] = tt.value
			defer delete(w.env, tt.variable)
			w.members = 3
			if tt.variable != "CPCTL_TENANT" {
				tt.args += " -t acme"
			}
			r := w.run(append(strings.Fields("client delete web"), strings.Fields(tt.args)...)...)
			if want := "on " + tt.want + ": delete client \"web\" of tenant \"acme\"? [y/N] "; !strings.HasPrefix(r.err, want) {
				t.Errorf("it asks %q, want %q", r.err, want)
			}
		})
	}

	t.Run("the size is unknown", func(t *testing.T) {
		w.fail = store.Errorf(store.CodeUnavailable, "no leader")
		defer func() { w.fail = nil }()
		if r := w.run("client", "delete", "web", "-t", "acme"); !strings.HasPrefix(r.err, "on production: delete ") {
			t.Errorf("it asks %q", r.err)
		}
	})
	t.Run("a context is no cluster", func(t *testing.T) {
		if r := w.run("context", "delete", "test"); !strings.Contains(r.err, "\ndelete context \"test\"? [y/N] ") {
			t.Errorf("it asks %q", r.err)
		}
	})
	t.Run("a context that is missing", func(t *testing.T) {
		if r := w.run("client", "delete", "web", "-t", "acme", "--context", "gone"); r.code != 3 || strings.Contains(r.err, "[y/N]") {
			t.Errorf("exit %d, %q", r.code, r.err)
		}
	})
	t.Run("a whole restore", func(t *testing.T) {
		path := w.file(t, "b.tgz", string(archive(t)))
		w.status, w.stdin = threeNodes, "n1\n"
		r := w.run("restore", path)
		if r.code != 2 || !strings.Contains(r.err, "over the whole state? type production, the name of the context, to confirm: ") || w.restored != nil {
			t.Errorf("exit %d, %q", r.code, r.err)
		}
		w.stdin = "production\n"
		if r := w.run("restore", path); r.code != 0 || w.restored == nil {
			t.Errorf("exit %d, %q", r.code, r.err)
		}
	})
}

// TestDiffAndApplyNameTheCluster in the first line on stderr, which --quiet hides.
func TestDiffAndApplyNameTheCluster(t *testing.T) {
	w := newWorld().at(t, newIssuer(t).issue("production", ana(), noon, quarter))
	manifest := w.file(t, "acme.yaml", "kind: tenant\nslug: acme\n")
	for _, verb := range []string{"diff", "apply"} {
		r := w.run(verb, "-f", manifest, "-o", "json")
		if r.code != 0 || !strings.HasPrefix(r.err, "cluster: production (2 nodes)\n") || !strings.HasPrefix(r.out, "{") {
			t.Errorf("%s: exit %d, %q, %s", verb, r.code, r.err, r.out)
		}
		if r := w.run(verb, "-f", manifest, "-q"); r.err != "" {
			t.Errorf("%s -q says %q", verb, r.err)
		}

		w.fail = store.Errorf(store.CodeDenied, "no")
		if r := w.run(verb, "-f", manifest, "-o", "json"); !strings.HasPrefix(r.err, "{") {
			t.Errorf("%s: before the error in JSON comes %q", verb, r.err)
		}
		w.fail = nil
		if r := w.run(verb, "-f", manifest); !strings.HasPrefix(r.err, "cluster: production (2 nodes)\n") {
			t.Errorf("%s says %q", verb, r.err)
		}
	}
}
