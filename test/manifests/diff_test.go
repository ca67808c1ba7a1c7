//go:build integration

package manifests

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
)

// cliUser runs commands in a manifest directory, with a certificate or over the
// socket.
type cliUser struct {
	t     *testing.T
	dir   string
	flags []string
}

func socketUser(t *testing.T, c *live.Cluster) *cliUser {
	return &cliUser{t, t.TempDir(), []string{"-s", c.Nodes[0].Server(), "--timeout", live.Patience.String()}}
}

// loggedIn returns a cliUser that has logged in with the given role.
func loggedIn(t *testing.T, c *live.Cluster, dir, role, tenant string) *cliUser {
	t.Helper()
	name := role + tenant
	token, context := filepath.Join(c.Dir, name+".token"), filepath.Join(c.Dir, name+".yaml")
	create := []string{"token", "create", "--role", role, "--name", "ci", "--out", token}
	if tenant != "" {
		create = append(create, "--tenant", tenant)
	}
	c.Must(c.Nodes[0].Server(), create...)
	r, err := live.Run(c.Dir, nil, "login", c.StatusAt(c.Nodes[0]).Nodes[0].Address, "--token-file", token, "--name", name, "--config", context)
	require.NoError(t, err)
	require.Zero(t, r.Exit, "exit code of login\n%s%s", r.Stdout, r.Stderr)
	return &cliUser{t, dir, []string{"--config", context, "--timeout", live.Patience.String()}}
}

// writes replaces the manifests.
func (s *cliUser) writes(manifests string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, "all.yaml"), []byte(manifests), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// runs runs a command in the manifest directory and checks its exit code.
func (s *cliUser) runs(exit int, args ...string) *live.Result {
	s.t.Helper()
	r, err := live.Run(s.dir, nil, append(args, s.flags...)...)
	if err != nil {
		s.t.Fatal(err)
	}
	if r.Exit != exit {
		s.t.Errorf("cpctl %s: exit %d, want %d\n%s%s", strings.Join(args, " "), r.Exit, exit, r.Stdout, r.Stderr)
	}
	return r
}

const (
	acme   = "kind: tenant\nslug: acme\nquotas: {max_clients: 4}\n"
	globex = "---\nkind: tenant\nslug: globex\nprotected: true\n"
	three  = "---\nkind: client\ntenant: acme\nclient_id: a\ntoken_endpoint_auth_method: none\nredirect_uris: [https://a.example/cb]\n" +
		"---\nkind: client\ntenant: acme\nclient_id: b\ntoken_endpoint_auth_method: none\nredirect_uris: [https://b.example/cb]\n" +
		"---\nkind: client\ntenant: acme\nclient_id: c\ntoken_endpoint_auth_method: none\nredirect_uris: [https://c.example/cb]\n"
	batch = "---\nkind: client\ntenant: acme\nclient_id: batch\ngrant_types: [client_credentials]\n"
)

// diff rejects whatever apply rejects, with the same message and exit code.
func TestDiffFailsLikeApply(t *testing.T) {
	t.Parallel()
	c := live.Found(t, 1)
	root := socketUser(t, c)
	root.writes(acme + globex + three)
	root.runs(0, "apply", "-f", root.dir)
	bound := loggedIn(t, c, root.dir, "operator", "acme")
	file := filepath.Join(root.dir, "all.yaml")
	secret := filepath.Join(root.dir, "secret")
	if err := os.WriteFile(secret, []byte("a-secret-of-more-than-sixteen-bytes"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, tt := range []struct {
		cause     string
		who       *cliUser
		manifests string
		flags     []string
		exit      int
		says      string
	}{
		{"a tenant that is not the operator's to change", bound, acme + "display_name: Acme\n", nil, 7, "may not create, change or delete tenants"},
		{"another tenant", bound, acme + globex, nil, 7, `bound to tenant "acme"`},
		{"other tenants", bound, acme, []string{"--prune-tenants"}, 7, "may not"},
		{"no secret", root, acme + three + batch, nil, 2, "client_secret: is missing"},
		{"no secret, with a deletion", root, acme + batch, []string{"--prune"}, 2, "client_secret: is missing"},
		{"a secret that is not in its file", root, acme + batch + "client_secret: {file: none}\n", nil, 2, "no such file"},
		{"a secret that is not in its variable", root, acme + batch + "client_secret: {env: NONE}\n", nil, 2, "NONE is empty or not set"},
		{"a secret of settings", root, acme + "settings: {password: {secret_file: none}}\n", nil, 2, "no such file"},
		{"a quota", root, acme + three + strings.NewReplacer("client_id: ", "client_id: more-").Replace(three), nil, 8, "max_clients"},
		{"a protected tenant", root, acme + three, []string{"--prune-tenants"}, 8, "protected"},
		{"too many deletions", root, acme, []string{"--prune", "--max-deletes", "2"}, 8, "3 objects would be deleted, but the limit is 2"},
		{"another owner", root, acme, []string{"--owner", "portal"}, 2, `"default"`},
		{"an unknown scope", root, acme + three + "scopes: [ordres]\n", nil, 2, "ordres"},
	} {
		tt.who.writes(tt.manifests)
		flags := append([]string{"-f", file, "-q"}, tt.flags...) // -q omits notes
		applied := tt.who.runs(tt.exit, append([]string{"apply", "--yes"}, flags...)...)
		if !strings.Contains(applied.Stderr, tt.says) {
			t.Errorf("%s: apply says %q, want %q", tt.cause, applied.Stderr, tt.says)
		}
		for _, command := range [][]string{{"diff"}, {"apply", "--dry-run"}} {
			if r := tt.who.runs(tt.exit, append(command, flags...)...); r.Stderr != applied.Stderr {
				t.Errorf("%s: %s says\n%s\nand apply\n%s", tt.cause, command, r.Stderr, applied.Stderr)
			}
		}
	}

	// diff prints the changes even if it rejects them. If diff succeeds, so does
	// apply.
	root.writes(acme + batch)
	if r := root.runs(2, "diff", "-f", file); !strings.Contains(string(r.Stdout), "+ client/acme/batch") {
		t.Errorf("with a refusal diff shows\n%s", r.Stdout)
	}
	root.runs(0, "diff", "-f", file, "--prune", "--secrets-out", "made", "--max-deletes", "3")
	if _, err := os.Stat(filepath.Join(root.dir, "made")); err == nil {
		t.Error("diff generated secrets")
	}
	root.runs(0, "apply", "-f", file, "--prune", "--secrets-out", filepath.Join(root.dir, "made"), "--max-deletes", "3", "--yes")
}

// A pull request's diff needs neither the operator role nor the secrets.
func TestReaderCanDiffAndPlanForAnOperator(t *testing.T) {
	t.Parallel()
	c := singleNode(t)
	root := socketUser(t, c)
	root.writes(acme + three)
	root.runs(0, "apply", "-f", root.dir)
	reader := loggedIn(t, c, root.dir, "reader", "")

	named := batch + "client_secret: {env: BATCH_SECRET}\n"
	reader.writes(acme + "settings: {password: {secret_file: none}}\n" + three + named)
	r := reader.runs(0, "diff", "-f", root.dir)
	if !strings.Contains(string(r.Stdout), "1 to add, 1 to change") || !strings.Contains(r.Stderr, "not checked") {
		t.Errorf("a reader sees\n%s%s", r.Stdout, r.Stderr)
	}
	if r := reader.runs(0, "diff", "-f", root.dir, "-q"); r.Stderr != "" {
		t.Errorf("with -q there is %q", r.Stderr)
	}
	if err := os.WriteFile(filepath.Join(root.dir, "secret"), []byte("a-secret-of-more-than-sixteen-bytes"), 0o600); err != nil {
		t.Fatal(err)
	}
	reader.writes(acme + three + batch + "client_secret: {file: secret}\n") // sending this secret would be denied for a reader
	reader.runs(0, "apply", "--dry-run", "-f", root.dir)

	reader.writes(acme + three + batch)
	reader.runs(2, "diff", "-f", root.dir) // an operator could not apply this either
	reader.writes(acme)
	reader.runs(8, "diff", "-f", root.dir, "--prune", "--max-deletes", "2")
	reader.runs(7, "apply", "-f", root.dir)

	// An operator can apply a reader's plan, including one that adopts an existing
	// tenant.
	root.runs(0, "tenant", "create", "globex")
	reader.writes(acme + globex + three)
	plan := filepath.Join(t.TempDir(), "plan.json")
	reader.runs(0, "diff", "-f", root.dir, "--out", plan)
	root.runs(0, "apply", "--plan", plan)
	root.runs(0, "tenant", "create", "initech")
	reader.writes(acme + three + "---\nkind: tenant\nslug: initech\n") // the plan adopts this tenant without changing it
	reader.runs(0, "diff", "-f", root.dir, "--out", plan)
	if r := root.runs(0, "apply", "--plan", plan); !strings.Contains(string(r.Stdout), "1 adopted") {
		t.Errorf("the plan of a reader does\n%s", r.Stdout)
	}
}

// A job that is rerun, or that lost the response, finds its plan already applied.
func TestSavedPlanTakesEffectOnlyOnce(t *testing.T) {
	t.Parallel()
	c := singleNode(t)
	root := socketUser(t, c)
	root.writes(acme + globex + three)
	root.runs(0, "apply", "-f", root.dir)
	file, plan := filepath.Join(root.dir, "all.yaml"), filepath.Join(root.dir, "plan.json")
	client := func(id string) string {
		return "---" + strings.Split(three, "---")[map[string]int{"a": 1, "b": 2, "c": 3}[id]]
	}

	// 1. Update one object, create one and delete two. The plan records --max-deletes.
	root.writes(acme + "display_name: Acme\n" + globex + client("a") + batch)
	root.runs(8, "diff", "-f", file, "--prune", "--max-deletes", "1", "--secrets-out", root.dir, "--out", plan)
	if _, err := os.Stat(plan); err == nil {
		t.Error("there is a plan of what is refused")
	}
	root.runs(0, "diff", "-f", file, "--prune", "--max-deletes", "2", "--secrets-out", root.dir, "--out", plan)
	root.runs(8, "apply", "--plan", plan, "--yes", "--max-deletes", "1")
	root.runs(0, "apply", "--plan", plan, "--yes")

	// 2. Applying the plan again changes nothing.
	for _, more := range []string{"--yes", "--dry-run", "--wait"} {
		if r := root.runs(0, "apply", "--plan", plan, more); string(r.Stdout) != "already applied: the cluster matches the plan (4 objects)\n" {
			t.Errorf("again, with %s: %s%s", more, r.Stdout, r.Stderr)
		}
	}
	repeated := live.Decode[applied](t, root.runs(0, "apply", "--plan", plan, "-o", "json"))
	assert.True(t, repeated.Replayed, "Replayed")
	assert.False(t, repeated.Changes(), "the repeated apply has changes: %+v", repeated)
	assert.Equal(t, 4, repeated.Unchanged, "Unchanged")
	root.runs(0, "client", "update", "a", "-t", "acme", "--name", "A") // this update is not part of the plan
	root.runs(0, "apply", "--plan", plan)

	// 3. The plan conflicts once an object that it deleted is recreated, or one that
	// it wrote is changed.
	root.runs(0, "client", "create", "b", "-t", "acme", "--public", "--redirect-uri", "https://b.example/cb")
	root.runs(5, "apply", "--plan", plan, "--yes")
	root.runs(0, "client", "delete", "b", "-t", "acme", "--yes")
	root.runs(0, "apply", "--plan", plan)
	root.runs(0, "tenant", "update", "acme", "--display-name", "Other")
	root.runs(5, "apply", "--plan", plan, "--yes")
}

// apply does not claim that the cluster matches the manifests while it has other objects with
// the same owner.
func TestApplyListsObjectsMissingFromManifests(t *testing.T) {
	t.Parallel()
	c := singleNode(t)
	root := socketUser(t, c)
	root.writes(acme + globex + three)
	root.runs(0, "apply", "-f", root.dir)

	for _, tt := range []struct{ manifests, flag, says string }{
		{acme + globex + three, "--wait", "unchanged: the cluster already matches the manifests (5 objects)\n"},
		{acme + globex, "--wait", "unchanged (2 objects). The cluster still has 3 objects missing from the manifests: client/acme/a, client/acme/b, client/acme/c; to delete, pass --prune\n"},
		{acme + three, "--prune", "unchanged (4 objects). The cluster still has 1 object missing from the manifests: tenant/globex; to delete, pass --prune-tenants; if these tenants are defined in another directory, apply each directory with its own --owner\n"},
		{acme, "--wait", "unchanged (1 object). The cluster still has 4 objects missing from the manifests: client/acme/a, client/acme/b, client/acme/c, tenant/globex; to delete, pass --prune --prune-tenants; if these tenants are defined in another directory, apply each directory with its own --owner\n"},
	} {
		root.writes(tt.manifests)
		if r := root.runs(0, "apply", "-f", root.dir, tt.flag); string(r.Stdout) != tt.says {
			t.Errorf("it says\n%swant\n%s", r.Stdout, tt.says)
		}
	}
	var doc struct{ Left []string }
	if err := json.Unmarshal(root.runs(0, "diff", "-f", root.dir, "-o", "json").Stdout, &doc); err != nil || len(doc.Left) != 4 {
		t.Errorf("in JSON %q stay, %v", doc.Left, err)
	}

	bound := loggedIn(t, c, root.dir, "reader", "acme") // this user must not learn about other tenants
	if r := bound.runs(0, "diff", "-f", root.dir); !strings.Contains(string(r.Stdout), "still has 3 objects") || strings.Contains(string(r.Stdout), "globex") {
		t.Errorf("a reader of one tenant gets\n%s", r.Stdout)
	}
}

// The same error in many manifests is printed once. The JSON output lists every
// location.
func TestRepeatedManifestErrorsAreGrouped(t *testing.T) {
	t.Parallel()
	root := socketUser(t, singleNode(t))
	var b strings.Builder
	b.WriteString("kind: tenant\nslug: acme\nquotas: {max_clients: 1000}\n")
	for i := range 300 {
		fmt.Fprintf(&b, "---\nkind: client\ntenant: acme\nclient_id: c%03d\ngrant_types: [client_credentials]\n", i)
	}
	for problem, manifests := range map[string]string{
		"client_secret: is missing":               b.String(),
		"redirect_uris: at least one is required": strings.ReplaceAll(b.String(), "grant_types: [client_credentials]", "token_endpoint_auth_method: none"),
	} {
		root.writes(manifests)
		r := root.runs(2, "diff", "-f", root.dir)
		if strings.Count(r.Stderr, problem) != 1 || !strings.Contains(r.Stderr, "client/acme/c019\n  and 280 more\n") {
			t.Errorf("it says\n%s", r.Stderr)
		}
		var doc struct {
			Error struct {
				Fields []struct{ Object, Path, File string }
			}
		}
		r = root.runs(2, "diff", "-f", root.dir, "-o", "json")
		assert.NoError(t, json.Unmarshal([]byte(r.Stderr), &doc), problem)
		if assert.Len(t, doc.Error.Fields, 300, problem) {
			assert.Equal(t, "client/acme/c299", doc.Error.Fields[299].Object, problem)
			assert.NotEmpty(t, doc.Error.Fields[299].File, "%s: the file of the last error", problem)
		}
	}
}

// diff -o markdown prints the changes or the error, for use as a pull request comment.
func TestDiffMarkdownOutput(t *testing.T) {
	t.Parallel()
	root := socketUser(t, singleNode(t))
	root.writes(acme + three)
	root.runs(0, "apply", "-f", root.dir)
	root.writes(acme + "display_name: 'Acme ```` <b>'\n" + strings.Replace(three, "https://a.example/cb", "https://a.example/back", 1))
	want := "### 0 to add, 2 to change, 0 to delete, 2 unchanged\n\n`````diff\n! client/acme/a\n!     redirect_uris:\n-         https://a.example/cb\n" +
		"+         https://a.example/back\n! tenant/acme\n!     display_name: \"\" -> Acme ```` <b>\n`````\n"
	if r := root.runs(0, "diff", "-f", root.dir, "-o", "markdown"); string(r.Stdout) != want {
		t.Errorf("the comment is\n%swant\n%s", r.Stdout, want)
	}

	root.writes(acme + batch)
	r := root.runs(2, "diff", "-f", root.dir, "-o", "markdown")
	comment := string(r.Stdout)
	assert.Regexp(t, "^### 1 to add", comment)
	assert.Contains(t, comment, "Apply would be rejected:\n\n```text\n")
	assert.Contains(t, comment, "+ client/acme/batch")
	root.writes("kind: tenant\nslug: acme\ndisplay_nam: x\n")
	r = root.runs(2, "diff", "-f", root.dir, "-o", "markdown")
	if s := string(r.Stdout); !strings.HasPrefix(s, "### Apply would be rejected\n\n```text\n") || !strings.Contains(s, `did you mean "display_name"`) {
		t.Errorf("for an invalid manifest the comment is\n%s", s)
	}
	root.runs(2, "client", "list", "-A", "-o", "markdown")
}
