//go:build integration

package manifests

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/issuer"
)

// A teamCluster is a node at which the team shop has logged in. The tenant bank belongs to the owner pay.
type teamCluster struct {
	*live.Cluster
	t    *testing.T
	home string // of the team's job
}

func newTeamCluster(t *testing.T) *teamCluster {
	c, ci := &teamCluster{singleNode(t), t, t.TempDir()}, issuer.New(t)
	c.admin(0, "{kind: tenant, slug: bank}", "apply -f - --owner pay")
	c.admin(0, "", "trust create shop-ci --claim sub=shop --audience cpctl --role operator --owner shop --issuer "+ci.URL+" --issuer-ca-file "+ci.CAFile)
	c.team(0, ci.Sign(map[string]any{"aud": "cpctl", "sub": "shop"}),
		fmt.Sprintf("login %s --trust shop-ci --ca-fingerprint %s --token-file - --name prod", c.Address(c.Nodes[0]), c.CAFingerprint(c.Nodes[0])))
	return c
}

func (c *teamCluster) admin(code int, stdin, line string) *live.Result {
	c.t.Helper()
	r := c.Cpctl(c.Servers(0), []byte(stdin), strings.Fields(line)...)
	require.Equal(c.t, code, r.Exit, "the admin's %s: %s", line, r.Stderr)
	return r
}

func (c *teamCluster) team(code int, stdin, line string) *live.Result {
	c.t.Helper()
	r, err := live.Run(c.home, []byte(stdin), append(strings.Fields(line), "--timeout", live.Patience.String())...)
	require.NoError(c.t, err)
	require.Equal(c.t, code, r.Exit, "the team's %s: %s", line, r.Stderr)
	return r
}

func TestTeamSeesItsRoleAndIsFoundByItsTrust(t *testing.T) {
	t.Parallel()
	c := newTeamCluster(t)
	who := live.Decode[struct{ Identity struct{ Role, Owner string } }](t, c.team(0, "", "whoami -o json"))
	assert.Equal(t, "operator", who.Identity.Role)
	assert.Equal(t, "shop", who.Identity.Owner)
	assert.Contains(t, c.team(7, "{kind: tenant, slug: acme}", "apply -f -").Stderr, "pass --owner shop")
	c.team(0, "{kind: tenant, slug: acme}", "apply -f - --owner shop")

	// A person with the trust's name is someone else.
	token := c.admin(0, "", "token create --role operator --name shop-ci").Stdout
	c.team(0, string(token), "login "+c.Address(c.Nodes[0])+" --token-file - --name person")
	c.team(0, "", "tenant create globex --context person")

	listed := strings.TrimSpace(string(c.admin(0, "", "trust list -o name").Stdout))
	for _, command := range []string{"history", "audit"} {
		found := string(c.admin(0, "", command+" --by "+listed).Stdout)
		assert.Contains(t, found, "operator/shop-ci (shop)", command)
		assert.Contains(t, found, "tenant/acme", command)
		assert.NotContains(t, found, "globex", command)
		assert.Empty(t, string(c.admin(0, "", command+" --by trust/shop").Stdout), "%s of another trust", command)
	}
}

// A team's diff sends secrets only under its own owner, because it previews other manifests as a reader.
func TestTeamComparesOnlyItsOwnSecrets(t *testing.T) {
	t.Parallel()
	c := newTeamCluster(t)
	manifests := func(slug, secret string) string {
		file := filepath.Join(t.TempDir(), "secret")
		require.NoError(t, os.WriteFile(file, []byte(secret), 0o600))
		return fmt.Sprintf("[{kind: tenant, slug: %s}, {kind: client, tenant: %[1]s, client_id: job, grant_types: [client_credentials], client_secret: {file: %q}}]", slug, file)
	}
	const first, second = "the first secret of a test", "the second secret of a test"
	c.admin(0, manifests("bank", first), "apply -f - --owner pay")
	c.team(0, manifests("acme", first), "apply -f - --owner shop")

	c.team(20, manifests("acme", second), "diff -f - --owner shop --exit-code")
	c.team(0, manifests("bank", second), "diff -f - --owner pay --exit-code")
	c.team(7, manifests("bank", first), "diff -f - --owner shop --take-over")
	c.team(0, first, "client verify-secret acme/job")
	c.team(7, first, "client verify-secret bank/job")

	// By taking a free slug, it learns nothing about the secrets of the tenant that had it.
	c.admin(0, "", "client secret rotate bank/job --overlap 0s")
	c.admin(0, "", "tenant delete bank --yes")
	c.team(0, "{kind: tenant, slug: bank}", "apply -f - --owner shop --accept tenant/bank")
	assert.Contains(t, string(c.admin(0, first, "client secret identify -t bank").Stdout), "job", "for an admin")
	assert.Empty(t, string(c.team(3, first, "client secret identify -t bank").Stdout), "for the team")
	assert.Contains(t, string(c.team(0, first, "client secret identify -t acme").Stdout), "job", "in the team's first tenant")
}

// A step without the owner would exit 2 or 7 for a team, and so would every later merge.
func TestWorkflowPassesItsOwnerToEveryDiffAndApply(t *testing.T) {
	commands := regexp.MustCompile(`cpctl (?:diff|apply) -f .*`).FindAllString(exampleWorkflow(t), -1)
	require.NotEmpty(t, commands)
	for _, command := range commands {
		assert.Contains(t, command, `--owner "$OWNER"`)
	}
}

func TestRestoreStopsBeforeATeamRegainsATenant(t *testing.T) {
	t.Parallel()
	c := newTeamCluster(t)
	restore := "restore --yes " + filepath.Join(c.Dir, "a.tgz")
	c.admin(0, "{kind: tenant, slug: acme}", "apply -f - --owner shop")
	c.admin(0, "", "snapshot save "+filepath.Join(c.Dir, "a.tgz"))

	// No trust is bound to the owner pay.
	c.admin(0, "{kind: tenant, slug: bank}", "apply -f - --owner data --take-over")
	c.admin(0, "", restore)

	for name, takeAway := range map[string]func(){
		"a handover": func() { c.admin(0, "{kind: tenant, slug: acme}", "apply -f - --owner pay --take-over") },
		"a new tenant without an owner": func() {
			c.admin(0, "", "tenant delete acme --yes")
			c.admin(0, "", "tenant create acme")
		},
	} {
		takeAway()
		assert.Contains(t, c.admin(8, "", restore).Stderr, `returns to owner "shop"`, name)
		c.team(7, "", "scope create acme/orders")
		c.admin(0, "", restore+" --accept tenant/acme")
		c.team(0, "", "scope create acme/orders")
	}
}

func TestTeamThatForgetsItsOwnerIsToldToPassIt(t *testing.T) {
	t.Parallel()
	c := newTeamCluster(t)
	c.team(0, "{kind: tenant, slug: acme}", "apply -f - --owner shop")
	c.team(0, "{kind: tenant, slug: preview}", "apply -f - --owner shop/pr/7")

	for slug, want := range map[string]string{"acme": "pass --owner shop", "preview": "pass --owner shop/pr/7", "bank": "only its own objects, with --owner shop"} {
		refusal := c.team(2, "{kind: tenant, slug: "+slug+"}", "diff -f -").Stderr
		assert.Contains(t, refusal, want)
		assert.NotContains(t, refusal, "--take-over", slug)
	}
	assert.Contains(t, c.team(2, "{kind: tenant, slug: acme}", "apply -f - --prune --yes").Stderr, "pass --owner shop")

	// These callers may take the tenant over.
	assert.Contains(t, c.admin(2, "{kind: tenant, slug: acme}", "diff -f -").Stderr, "use --take-over")
	assert.Contains(t, c.team(2, "{kind: tenant, slug: preview}", "diff -f - --owner shop").Stderr, "use --take-over")
	c.team(0, "{kind: tenant, slug: preview}", "apply -f - --owner shop --take-over")
}

// tenantAt returns the manifest of a tenant with an issuer.
func tenantAt(slug, issuer string) string {
	return fmt.Sprintf("{kind: tenant, slug: %s, issuer: %q}\n---\n", slug, issuer)
}

// createTrustAt creates a trust for an issuer's URL, and returns a function that logs in with it.
func (c *teamCluster) createTrustAt(name, url, role string) (login func(code int)) {
	sso, keys := issuer.New(c.t), filepath.Join(c.t.TempDir(), "jwks.json")
	require.NoError(c.t, os.WriteFile(keys, sso.JWKS(), 0o600))
	c.admin(0, "", fmt.Sprintf("trust create %s --claim sub=ana --audience cpctl --role %s --issuer %s --jwks-file %s", name, role, url, keys))
	return func(code int) {
		c.t.Helper()
		person := &teamCluster{c.Cluster, c.t, c.t.TempDir()}
		person.team(code, sso.Sign(map[string]any{"iss": url, "aud": "cpctl", "sub": "ana"}),
			fmt.Sprintf("login %s --trust %s --ca-fingerprint %s --token-file -", c.Address(c.Nodes[0]), name, c.CAFingerprint(c.Nodes[0])))
	}
}

func TestTakeOverStopsBeforeItEndsTheLoginsOfATrust(t *testing.T) {
	t.Parallel()
	c := newTeamCluster(t)
	staff, acme := tenantAt("staff", "https://id.example/staff"), tenantAt("acme", "https://id.example/acme")
	c.admin(0, staff+acme, "apply -f -")
	adminLogin := c.createTrustAt("staff", "https://id.example/staff", "admin")

	const toTeam, stop = "-f - --take-over --owner shop", "accepts no more logins"
	assert.Contains(t, c.admin(8, staff+acme, "diff "+toTeam).Stderr, stop)
	assert.Contains(t, c.admin(8, staff+acme, "apply "+toTeam).Stderr, "--accept tenant/staff")
	adminLogin(0)

	// Other handovers and merges pass.
	c.admin(0, acme, "apply "+toTeam)
	c.team(0, acme+"{kind: scope, tenant: acme, name: orders}", "apply -f - --owner shop")
	c.admin(0, staff, "apply -f - --take-over --owner admins")
	adminLogin(0)

	c.admin(0, staff, "apply "+toTeam+" --accept tenant/staff")
	adminLogin(7)
	c.team(0, staff+"{kind: scope, tenant: staff, name: orders}", "apply -f - --owner shop")

	// A restore would hand the tenant over again.
	archive := filepath.Join(c.Dir, "a.tgz")
	c.admin(0, "", "snapshot save "+archive)
	c.admin(0, staff, "apply -f - --take-over --owner admins")
	assert.Contains(t, c.admin(8, "", "restore --yes "+archive).Stderr, stop)
	c.admin(0, "", "restore --yes -t staff "+archive) // a restore of selected objects keeps their owners
	adminLogin(0)
}

// Otherwise a customer could find out which issuers the cluster trusts.
func TestTenantBoundPreviewRevealsNoTrust(t *testing.T) {
	t.Parallel()
	c := newTeamCluster(t)
	c.admin(0, tenantAt("acme", "https://id.example/acme"), "apply -f - --owner shop")
	c.createTrustAt("staff", "https://id.example/staff", "admin")
	customer := &teamCluster{c.Cluster, t, t.TempDir()}
	token := filepath.Join(customer.home, "token")
	c.admin(0, "", "token create --role operator --name customer -t acme --out "+token)
	customer.team(0, "", fmt.Sprintf("login %s --token-file %s", c.Address(c.Nodes[0]), token))

	guess := tenantAt("acme", "https://id.example/staff")
	assert.Contains(t, c.admin(8, guess, "diff -f - --owner shop").Stderr, "accepts no more logins")
	assert.NotContains(t, customer.team(7, guess, "diff -f - --owner shop").Stderr, "trust")
}

func TestTakingATrustsTenantFromATeamOnlyWarns(t *testing.T) {
	t.Parallel()
	c := newTeamCluster(t)
	people, mall := tenantAt("people", "https://id.example/people"), tenantAt("mall", "https://id.example/mall")
	c.admin(0, people+mall, "apply -f -")
	login := c.createTrustAt("mall", "https://id.example/people", "operator -t mall")

	c.admin(0, people+mall, "apply -f - --take-over --owner shop") // the team gains nothing through the trust
	login(0)
	assert.Contains(t, c.admin(0, mall, "apply -f - --take-over --owner admins").Stderr, "accepts no more logins")
	login(7)
}

func TestTeamKeepsAnIssuerThatItCouldNotTakeBack(t *testing.T) {
	t.Parallel()
	c := newTeamCluster(t)
	issuers := map[string]string{"alone": "https://login.alone.example", "trusted": "https://id.example/trusted", "renamed": "https://id.example/t/former"}
	for slug, url := range issuers {
		c.admin(0, tenantAt(slug, url), "apply -f - --owner shop")
	}
	c.createTrustAt("people", issuers["trusted"], "operator -t trusted")

	const denial = "only an admin could change it back"
	for slug := range issuers {
		assert.Contains(t, c.team(7, tenantAt(slug, "https://id.example/wrong"), "apply -f - --owner shop").Stderr, denial, slug)
		assert.Contains(t, c.team(7, "", "tenant update "+slug+" --issuer https://id.example/wrong").Stderr, denial, slug)
	}

	// A change that the team can undo passes, and so do a deletion and the admin's change.
	moved := live.Decode[struct{ Revision uint64 }](t, c.team(0, tenantAt("alone", issuers["alone"]+"/v2"), "apply -f - --owner shop -o json"))
	c.team(0, "", fmt.Sprint("undo --yes ", moved.Revision))
	c.team(0, "", "tenant delete alone --yes")
	c.admin(0, tenantAt("renamed", "https://id.example/renamed"), "apply -f - --owner shop")
}

// The admin has none of the team's secrets, and what was changed by hand stays as it is.
func TestHandoverFollowsTheManual(t *testing.T) {
	t.Parallel()
	c := newTeamCluster(t)
	page, err := os.ReadFile("../../docs/reference/access.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n### Hand a tenant to a team\n")
	section, _, _ = strings.Cut(section, "\n## ")
	steps := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1)
	require.Len(t, steps, 2)

	admin := newCheckout(t, c.Cluster)
	admin.save(t, "tenants/acme/tenant.yaml", "{kind: tenant, slug: acme}")
	for _, id := range []string{"job", "leaked"} {
		admin.save(t, "tenants/acme/"+id+".yaml",
			fmt.Sprintf("{kind: client, tenant: acme, client_id: %s, grant_types: [client_credentials], client_secret: {env: SECRET_%[1]s}}", id))
	}
	const secret = "the first secret of a test"
	secrets := []string{"SECRET_job=" + secret, "SECRET_leaked=the second secret of a test"}
	former := &checkout{admin.dir, slices.Concat(admin.env, secrets)}
	path := admin.env[slices.IndexFunc(admin.env, func(v string) bool { return strings.HasPrefix(v, "PATH=") })]
	team := &checkout{admin.dir, live.Environ(c.home, append(secrets, path)...)}

	former.run(t, "cpctl apply -f tenants/acme --owner pay")
	c.admin(0, "", "client disable acme/leaked")
	c.admin(0, "", "client create acme/by-hand --grant-type client_credentials")
	admin.expect(t, 2, steps[1][1], "SECRET_job")
	team.expect(t, 7, steps[1][1], `belongs to owner "pay"`)

	admin.run(t, steps[0][1])
	team.run(t, steps[1][1])
	team.expect(t, 0, "cpctl apply -f tenants/acme --owner shop --prune --yes", "already matches the manifests")

	assert.Regexp(t, `(?m)^acme .* shop `, string(c.admin(0, "", "tenant list -o wide").Stdout))
	type client struct {
		ClientID string `json:"client_id"`
		Enabled  bool
		Applied  struct{ Owner string }
	}
	shop := struct{ Owner string }{"shop"}
	want := []client{{ClientID: "by-hand", Enabled: true}, {"job", true, shop}, {"leaked", false, shop}}
	assert.Equal(t, want, live.Decode[struct{ Items []client }](t, c.admin(0, "", "client list -t acme -o json")).Items)
	c.team(0, secret, "client verify-secret acme/job")
}
