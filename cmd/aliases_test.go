package cmd

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// wordsWorld returns a fake cluster with long key IDs, and with users who have certificates
// and tokens.
func wordsWorld() *clitest.World {
	w := clitest.NewWorld()
	longKIDs := strings.NewReplacer(`"k1"`, `"vTVHaaaa1"`, `"k0"`, `"vTXXbbbb2"`)
	w.Docs["keyset/acme"] = longKIDs.Replace(w.Docs["keyset/acme"])
	toGlobex := strings.NewReplacer(`"acme"`, `"globex"`, `"web"`, `"shop"`)
	w.Docs["client/globex/shop"] = toGlobex.Replace(w.Docs["client/acme/web"])
	w.CertInfos = []cluster.CertInfo{
		{
			Serial: "aa11000000000001", Role: "operator", Name: "bob", Tenant: "acme",
			State: cluster.CertRenewed, Line: "aa11000000000001",
		},
		{
			Serial: "aa22000000000002", Role: "operator", Name: "bob", Tenant: "acme",
			State: cluster.CertGood, Line: "aa11000000000001",
		},
		{Serial: "bb33000000000003", Role: "admin", Name: "eve", State: cluster.CertGood, Line: "bb33000000000003"},
		{Serial: "bb44000000000004", Role: "reader", Name: "eve", State: cluster.CertGood, Line: "bb44000000000004"},
		{
			Serial: "cc55000000000005", Role: "operator", Name: "max",
			State: cluster.CertRevoked, Line: "cc55000000000005",
		},
		{
			Serial: "cc66000000000006", Role: "operator", Name: "max", Tenant: "acme",
			State: cluster.CertGood, Line: "cc66000000000006",
		},
	}
	w.Listed = []cluster.Token{
		{ID: "0011223344556677", Role: "operator", Name: "bob", Tenant: "acme", State: "open"},
		{ID: "ff11223344556677", Role: "operator", Name: "bob", Tenant: "acme", State: "used"},
	}
	w.Token = &cluster.ChangedToken{Token: cluster.Token{ID: "0011223344556677", State: "revoked"}}
	return w
}

// Users type commands that they know from gh, kubectl, vault and terraform.
func TestCommandAliasesAndSuggestions(t *testing.T) {
	for _, tt := range []struct {
		typed string
		code  int
		want  string // substring of stderr on failure, or of stdout on success
	}{
		// Destructive commands are never suggested.
		{"client undelete x", 2, "unknown command \"undelete\" for \"cpctl client\"\n  see: cpctl client --help"},
		{"key unrevoke x", 2, "unknown command \"unrevoke\" for \"cpctl key\"\n  see: cpctl key --help"},
		{"delete -f tenants", 2, "unknown command \"delete\" for \"cpctl\"\n  delete objects by name, as with \"cpctl client delete\", or remove their manifests and run: cpctl apply -f PATH --prune"},
		{"restart", 2, "unknown command \"restart\" for \"cpctl\"\n  see: cpctl --help"},
		{"cluster rn n3", 2, "unknown command \"rn\" for \"cpctl cluster\"\n  see: cpctl cluster --help"},
		{"apply -f x --prone", 2, "unknown flag --prone\n  see: cpctl apply --help"},

		// Verbs from other tools work as aliases.
		{"client rm web -t acme --yes", 0, "client/acme/web deleted"},
		{"tenant remove acme --yes", 0, "tenant/acme deleted"},
		{"scope del orders:read -t acme --yes", 0, "scope/acme/orders:read deleted"},
		{"token rm 0011223344556677 --yes", 0, "token/0011223344556677 revoked"},
		{"client secret rm batch s1 -t acme --yes", 0, "secret s1 of client/acme/batch revoked"},
		{"client show web -t acme -o name", 0, "client/acme/web"},
		{"tenant describe acme -o name", 0, "tenant/acme"},
		{"key show vTVHaaaa1 -t acme -o name", 0, "key/acme/vTVHaaaa1"},

		// enable and similar verbs are shorthands for --enabled and --state.
		{"client enable web batch -t acme", 0, "client/acme/web updated\nclient/acme/batch updated"},
		{"client disable web -t acme", 0, "client/acme/web updated"},
		{"tenant disable acme", 0, "tenant/acme updated"},

		// Putting the verb before the noun is an error.
		{"get client shop", 2, "unknown command \"get\" for \"cpctl\"\n  the noun comes first: cpctl client get shop"},
		{"-t acme get client shop -o json", 2, "the noun comes first: cpctl -t acme client get shop -o json"},
		{"create tenant foo --display-name Foo&Co", 2, "the noun comes first: cpctl tenant create foo --display-name 'Foo&Co'"},
		{"delete client x", 2, "the noun comes first: cpctl client delete x"},
		{"list clients -A", 2, "the noun comes first: cpctl clients list -A"},
		{"get clients", 2, "the noun comes first: cpctl clients list"},
		{"get client/shop -t acme", 2, "the noun comes first: cpctl client get shop -t acme"},
		{"delete client/acme/shop", 2, "the noun comes first: cpctl client delete client/acme/shop"},

		{"--help get client web", 2, "the noun comes first: cpctl --help client get web"},
		{"delete", 2, "the noun comes first, such as \"cpctl client delete\"; see: cpctl --help"},

		// Command names from other tools get a suggestion.
		{"plan -f x", 2, "did you mean \"cpctl diff\"?"},
		{"blame client/acme/web", 2, "did you mean \"cpctl history\"?"},
		{"backup", 2, "did you mean \"cpctl snapshot save\"?"},
		{"nodes", 2, "did you mean \"cpctl cluster members\"?"},

		// A name may have the form TENANT/NAME.
		{"client get acme/web globex/shop -o name", 0, "client/acme/web\nclient/globex/shop"},
		{"client get acme/web -t acme -o name", 0, "client/acme/web"},
		{"client delete acme/web --yes", 0, "client/acme/web deleted"},
		{"scope get acme/orders:read -o name", 0, "scope/acme/orders:read"},
		{"key get acme/vTVHaaaa1 -o name", 0, "key/acme/vTVHaaaa1"},
		{"client get acme/web -t globex", 2, "acme/web is not in tenant \"globex\"\n  omit -t, or remove the tenant from the name"},

		// A file argument without -f is an error.
		{"diff tenants", 2, "unexpected argument \"tenants\"\n  did you mean: cpctl diff -f tenants"},
		{"apply -f a.yaml b.yaml --prune c.yaml", 2, "did you mean: cpctl apply -f a.yaml -f b.yaml --prune -f c.yaml"},
		{"export tenants", 2, "did you mean: cpctl export --out tenants"},
		{"lint tenants", 2, "did you mean: cpctl lint -f tenants"},
		{"create tenants/x.yaml -t acme", 2, "did you mean: cpctl apply -f tenants/x.yaml -t acme"},
		{"create -f x.yaml", 2, "did you mean: cpctl apply -f x.yaml"},
		{"client create tenants/x.yaml -t acme", 2, "\"tenants/x.yaml\" is a file, not a name\n  did you mean: cpctl client create -f tenants/x.yaml -t acme"},
		{"tenant update acme.yaml", 2, "did you mean: cpctl tenant update -f acme.yaml"},

		// An ID may be shortened to a prefix.
		{"key revoke vTVH -t acme --yes", 0, "key/acme/vTVHaaaa1 revoked"},
		{"key get vTVH -t acme -o name", 0, "key/acme/vTVHaaaa1"},
		{"key revoke vT -t acme --yes", 2, "ID prefix \"vT\" is too short\n  use at least 4 characters"},
		{"token revoke 0011 --yes", 0, "token/0011223344556677 revoked"},
		{"cert revoke bb33 --yes", 0, "cert/bb33000000000003 revoked"},

		// Certificates and tokens can be revoked by user name.
		{"cert revoke bob --yes", 0, "token/0011223344556677 revoked\ncert/aa22000000000002 revoked (issued to operator/ana)"},
		{"cert revoke operator/bob --yes", 0, "token/0011223344556677 revoked\ncert/aa22000000000002 revoked"},
		{"cert revoke bob@acme --yes", 0, "token/0011223344556677 revoked\ncert/aa22000000000002 revoked"},
		// This does not match operator/max@acme.
		{"cert revoke operator/max --yes", 3, "operator/max has no certificate or token to revoke"},
		{"cert revoke max --yes", 2, "\"max\" is ambiguous: it matches 2 identities"},
		{"cert revoke eve --yes", 2, "\"eve\" is ambiguous: it matches 2 identities\n  pass the full name of each identity that you want to revoke: cpctl cert revoke admin/eve reader/eve"},

		// Invalid flag values are usage errors.
		{"audit --since 2_days", 2, "invalid value \"2 days\" for --since: write 2d"},
		{"client list -A --timeout 2_minutes", 2, "invalid value \"2 minutes\" for --timeout: write 2m"},

		// Wrapper scripts put default flags before their caller's arguments.
		{"-t acme client get shop -t globex -o name --stop-on-warning=false", 0, "client/globex/shop"},
	} {
		t.Run(tt.typed, func(t *testing.T) {
			args := strings.Fields(tt.typed)
			for i := range args {
				args[i] = strings.ReplaceAll(args[i], "_", " ")
			}
			r := wordsWorld().Run(args...)
			got := r.Out
			if r.Code != 0 {
				got = strings.TrimPrefix(r.Err, "cpctl: ")
			}
			if r.Code != tt.code || !strings.Contains(got, tt.want) {
				t.Errorf("exit %d\n%s%s\nwant exit %d\n%s", r.Code, r.Out, r.Err, tt.code, tt.want)
			}
		})
	}
}

func TestSuggestionsForLikelyGuesses(t *testing.T) {
	for typed, want := range map[string]string{
		"init":                  "cpctl demo",
		"start":                 "cpctl node",
		"status":                "cpctl cluster status",
		"node add --name n2":    "cpctl node --join",
		"node start":            "cpctl node",
		"node list":             "cpctl cluster members",
		"get nodes":             "cpctl cluster members",
		"node status":           "cpctl cluster status",
		"node remove n2":        "cpctl cluster remove",
		"mirror list":           "cpctl cluster mirrors",
		"mirror create":         "cpctl token create --role mirror",
		"key create -t acme":    "cpctl key rotate",
		"-t acme create key":    "cpctl key rotate",
		"key delete k1":         "cpctl key revoke",
		"secret rotate web":     "cpctl client secret rotate",
		"client secret get web": "cpctl client secret list",
		"backup list":           "cpctl snapshot list",
		"backup restore x.tgz":  "cpctl restore",
		"snapshot create":       "cpctl snapshot save",
		"snapshot status x.tgz": "cpctl snapshot inspect",
		"clients add web":       "cpctl client create",
		"tenant set acme":       "cpctl tenant update",
		"tenant suspend acme":   "cpctl tenant disable",
		"context create":        "cpctl login",
		"cert renew":            "cpctl login",
		"user add ana":          "cpctl explain tenant.login",
		"provider":              "cpctl-provider --help",
		"role list":             "cpctl help roles",
		"help exit":             "cpctl help exit-codes",
		"help environment":      "cpctl help flags",
	} {
		w := clitest.NewWorld()
		r := w.Run(strings.Fields(typed)...)
		assert.Equal(t, 2, r.Code, typed)
		assert.Contains(t, r.Err, want, typed)
		assert.Empty(t, w.Dialed, typed)
		for _, args := range cpctlInvocations(want) {
			if err := parseCommandLine(args, false); err != nil {
				t.Errorf("the hint %q is not a valid command line: %v", want, err)
			}
		}
	}
}

// A mistyped command never yields a suggestion for a command that requires
// confirmation.
func TestSuggestionsExcludeDestructiveCommands(t *testing.T) {
	var walk func(*cobra.Command)
	walk = func(cmd *cobra.Command) {
		for _, c := range cmd.Commands() {
			walk(c)
			if c.Flags().Lookup("yes") == nil || c.Name() == "apply" {
				continue
			}
			err := cli.UnknownCommand(cmd, "x"+c.Name())
			assert.NotContains(t, err.(*store.Error).Hint, "did you mean", c.CommandPath())
		}
	}
	walk(newRoot(&cli.Env{}))
}

func TestSetParsesValuesByFieldType(t *testing.T) {
	for args, want := range map[string]string{
		"client update web -t acme --set client_name=365":                `[{"path":"client_name","value":"365"}]`,
		"client update web -t acme --set client_name=true":               `[{"path":"client_name","value":"true"}]`,
		"client update web -t acme --set client_name=null":               `[{"path":"client_name","value":null}]`,
		"client update web -t acme --set labels.year=2026":               `[{"path":"labels.year","value":"2026"}]`,
		"client update web -t acme --set enabled=false":                  `[{"path":"enabled","value":false}]`,
		"client update web -t acme --set default_max_age=30":             `[{"path":"default_max_age","value":30}]`,
		"client update web -t acme --set settings.retries=3":             `[{"path":"settings.retries","value":3}]`,
		"tenant update acme --set token_policy.access_token_ttl=900":     `[{"path":"token_policy.access_token_ttl","value":900}]`,
		`client update web -t acme --set redirect_uris=["https://a/cb"]`: `[{"path":"redirect_uris","value":["https://a/cb"]}]`,
	} {
		w := clitest.NewWorld()
		if r := w.Run(strings.Fields(args)...); r.Code != 0 || len(w.Requests) != 1 {
			t.Errorf("%s: exit %d, %s", args, r.Code, r.Err)
		} else if got, _ := json.Marshal(w.Requests[0].Set); string(got) != want {
			t.Errorf("%s: sent %s, want %s", args, got, want)
		}
	}
}

func TestCertRevokeByNameRequiresConfirmation(t *testing.T) {
	w := wordsWorld()
	w.Terminal, w.Stdin, w.Env["NO_COLOR"] = true, "n\n", "1"
	w.Run("cert", "revoke", "bob").Want(t, 2, "",
		"cert/aa22000000000002\ntoken/0011223344556677\nthe holder will be disconnected immediately\n"+
			"on the local node (cluster of 2 nodes): revoke 1 certificate and 1 token of operator/bob@acme? [y/N] cpctl: not confirmed; nothing was changed\n")
	if w.CertRevoked != "" || len(w.Revoked) != 0 {
		t.Error("revoked without confirmation")
	}
}
