package login

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/internal/files/config"
	"github.com/cpctl/cpctl/pkg/store"
)

// The order of precedence is flag, environment variable, context, default.
func TestSettingsPreferFlagThenEnvironmentThenContext(t *testing.T) {
	ca := clitest.NewIssuer(t)
	prod, stage := ca.Issue("prod", clitest.Ana(), clitest.Now, clitest.Quarter), ca.Issue("stage", clitest.Ana(), clitest.Now, clitest.Quarter)
	prod.Tenant, stage.Servers = "acme", []string{"10.9.0.1:7700"}
	local := "unix:/var/local/n1/cpctl.sock"
	for _, c := range []struct {
		fact, args string
		env        map[string]string
		servers    string
		tenant     string
		as         *config.Context // nil means no client certificate
		says       string
	}{
		{"the current context", "client list", nil, "10.0.0.1:7700,10.0.0.2:7700", "acme", &prod, ""},
		{"a context by the environment", "client list -t globex", map[string]string{"CPCTL_CONTEXT": "stage"}, "10.9.0.1:7700", "globex", &stage, ""},
		{"a context by a flag", "client list --context prod", map[string]string{"CPCTL_CONTEXT": "stage"}, "10.0.0.1:7700,10.0.0.2:7700", "acme", &prod, ""},
		{"a tenant of the environment", "client list", map[string]string{"CPCTL_TENANT": "globex"}, "10.0.0.1:7700,10.0.0.2:7700", "globex", &prod, ""},
		{"a tenant by a flag", "client list -t acme", map[string]string{"CPCTL_TENANT": "globex"}, "10.0.0.1:7700,10.0.0.2:7700", "acme", &prod, ""},
		{"servers of the environment", "client list", map[string]string{"CPCTL_SERVER": "h:1,unix:/s"}, "h:1,unix:/s", "acme", &prod, ""},
		{"servers by a flag", "client list -s [::1]:2", map[string]string{"CPCTL_SERVER": "h:1"}, "[::1]:2", "acme", &prod, ""},
		{"a context by a flag, servers of the environment", "client list --context prod", map[string]string{"CPCTL_SERVER": "h:1"}, "h:1", "acme", &prod,
			"CPCTL_SERVER overrides the servers of context \"prod\"\n"},
		{"a socket, where nobody shows a certificate", "client list -s unix:/s", nil, "unix:/s", "acme", nil, ""},
		{"the node of a directory", "client list -t acme --data-dir /var/local/n1", nil, local, "acme", nil, ""},
		{"the directory of the environment, which is only a default", "client list", map[string]string{"CPCTL_DATA_DIR": "/var/local/n1"}, "10.0.0.1:7700,10.0.0.2:7700", "acme", &prod, ""},
		{"the directory of the environment without a context", "client list -t acme", map[string]string{"CPCTL_DATA_DIR": "/var/local/n1", "HOME": "/nowhere"}, local, "acme", nil, ""},
		{"keys of the context's tenant", "key list", nil, "10.0.0.1:7700,10.0.0.2:7700", "acme", &prod, ""},
	} {
		t.Run(c.fact, func(t *testing.T) {
			w := clitest.NewWorld().At(t, prod, stage)
			maps.Copy(w.Env, c.env)
			w.Docs["tenant/globex"] = w.Docs["tenant/acme"]
			r := w.Run(strings.Fields(c.args)...)
			require.Equal(t, 0, r.Code, r.Err)
			if c.says != "" {
				require.Equal(t, c.says, r.Err)
			}
			if got := strings.Join(w.Dialed[0], ","); got != c.servers {
				t.Errorf("dialed %s, want %s", got, c.servers)
			}
			tenant := ""
			for _, l := range w.Lists {
				tenant = l.Tenant
			}
			for _, g := range w.Gets {
				tenant = g.Tenant
			}
			if tenant != c.tenant {
				t.Errorf("requested tenant %q, want %q", tenant, c.tenant)
			}
			switch {
			case c.as == nil && w.As != nil:
				t.Errorf("a client certificate was presented")
			case c.as != nil && w.As == nil:
				t.Errorf("the certificate of %s was not presented", c.as.Name)
			case c.as != nil:
				assert.Equal(t, c.as.Certificate, string(w.As.CertPEM), "the certificate of %s", c.as.Name)
				assert.Equal(t, string(c.as.Key), string(w.As.KeyPEM), "the key of %s", c.as.Name)
				assert.Equal(t, c.as.CA, string(w.As.CAPEM), "the CA of %s", c.as.Name)
			}
		})
	}
}

func TestLoginHintNamesTheContext(t *testing.T) {
	prod := clitest.NewIssuer(t).Issue("prod", clitest.Ana(), clitest.Now, clitest.Quarter)
	w := clitest.NewWorld().At(t, prod)
	crt, key := w.File(t, "a.crt", prod.Certificate), w.File(t, "a.key", string(prod.Key))
	for args, want := range map[string]string{
		"tenant list":                                       "cpctl login 10.0.0.1:7700,10.0.0.2:7700 --token-file FILE --name prod --replace",
		"tenant list -s unix:/s,h:1":                        "cpctl login h:1 --token-file FILE --name prod --replace",
		"tenant list --cert " + crt + " --key " + key:       "cpctl login 10.0.0.1:7700,10.0.0.2:7700 --token-file FILE --name CONTEXT",
		"tenant list -s h:1 --config " + w.File(t, "c", ""): "cpctl login h:1 --token-file FILE --name CONTEXT",
	} {
		if r := w.Run(strings.Fields(args)...); r.Code != 0 || w.Hint != want {
			t.Errorf("%s: %q, want %q", args, w.Hint, want)
		}
	}
}

func TestOfflineCommandsDoNotReadTheConfigFile(t *testing.T) {
	w := clitest.NewWorld().At(t, config.Context{Name: "prod"})
	if err := os.Chmod(w.Config(), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, args := range []string{"version", "help roles", "tenant --help", "completion bash", "snapshot inspect none.tgz", "tenant list -s unix:/s"} {
		r := w.Run(strings.Fields(args)...)
		assert.NotContains(t, r.Err, "mode", args)
	}
	for _, args := range []string{"tenant list", "client list -s h:1 -t acme", "context list", "context show", "context use prod", "context delete prod --yes"} {
		if r := w.Run(strings.Fields(args)...); r.Code != 8 || !strings.Contains(r.Err, "chmod 600 "+w.Config()) {
			t.Errorf("%s: exit %d, %s", args, r.Code, r.Err)
		}
	}
}

func TestContextsAreListedUsedAndDeleted(t *testing.T) {
	ca := clitest.NewIssuer(t)
	bound := clitest.Ana()
	bound.Tenant = "acme"
	prod, old := ca.Issue("prod", clitest.Ana(), clitest.Now, clitest.Quarter), ca.Issue("old", bound, clitest.Now.Add(-time.Hour), 30*time.Minute)
	prod.Tenant = "globex"
	w := clitest.NewWorld().At(t, prod, old, config.Context{Name: "local"})
	w.Run("context", "list").Want(t, 0, ""+
		"    NAME    SERVERS                       WHO                 TENANT   CERTIFICATE\n"+
		"    local   -                             -                   -        -\n"+
		"    old     10.0.0.1:7700,10.0.0.2:7700   operator/ana@acme   -        expired on 2026-02-10T23:30:00Z\n"+
		"*   prod    10.0.0.1:7700,10.0.0.2:7700   operator/ana        globex   until 2026-05-12T00:00:00Z, 90d left\n", "")
	w.Run("contexts", "ls", "-o", "name").Want(t, 0, "context/local\ncontext/old\ncontext/prod\n", "")
	r := w.Run("context", "list", "-o", "json")
	var list struct {
		Kind  string
		Items []struct {
			Name     string
			Current  bool
			Servers  []string
			Identity *struct{ Role, Name, Tenant, Serial string }
		}
	}
	require.NoError(t, json.Unmarshal([]byte(r.Out), &list), r.Out)
	assert.Equal(t, "context_list", list.Kind)
	require.Len(t, list.Items, 3)
	assert.NotNil(t, list.Items[0].Servers, "Servers")
	assert.Equal(t, "acme", list.Items[1].Identity.Tenant)
	assert.True(t, list.Items[2].Current, "Current")
	assert.NotContains(t, r.Out, "PRIVATE")

	w.Run("context", "use", "old").Want(t, 0, "context/old is current\n", "")
	w.Run("context", "use", "context/prod", "-o", "name").Want(t, 0, "context/prod\n", "")
	if f := w.Kept(t); f.Current != "prod" || len(f.Contexts) != 3 {
		t.Errorf("kept: %v, current %s", f.Names(), f.Current)
	}
	w.Env["CPCTL_CONTEXT"] = "old"
	w.Run("context", "use", "prod").Want(t, 0, "context/prod is current\n", "CPCTL_CONTEXT=old overrides the current context; to use the context's setting, run: unset CPCTL_CONTEXT\n")
	delete(w.Env, "CPCTL_CONTEXT")
	for _, args := range []string{"context use prodd", "context show prodd", "context delete prodd --yes", "tenant list --context prodd"} {
		w.Run(strings.Fields(args)...).Want(t, 3, "", "cpctl: context \"prodd\" not found\n  did you mean \"prod\"? see: cpctl context list\n")
	}
	if f := w.Kept(t); f.Current != "prod" || len(f.Contexts) != 3 {
		t.Errorf("kept: %v, current %s", f.Names(), f.Current)
	}

	w.Run("context", "delete", "old").Want(t, 2, "", "cpctl: refusing to delete context \"old\" without confirmation; pass --yes\n")
	w.Run("context", "delete", "old", "--yes").Want(t, 0, "context/old deleted\n", "")
	w.Run("context", "delete", "old", "--yes", "--ignore-not-found").Want(t, 0, "context/old unchanged\n", "")
	serial := cli.ContextHolder(&prod).Serial
	w.Run("context", "delete", "prod", "local", "-y").Want(t, 0, "context/prod deleted\ncontext/local deleted\n",
		"this was the current context, so commands now use the local node; switch with: cpctl context use NAME\n"+
			"the context's old certificate expires at 2026-05-12T00:00:00Z; if it is not revoked yet, an admin can run: cpctl cert revoke "+serial+"\n")
	w.Run("context", "list").Want(t, 0, "", "no contexts\n")

	w.At(t, prod)
	w.Run("context", "delete", "prod", "-y").Want(t, 0, "context/prod deleted\n",
		"this was the current context, so commands now use the local node\n"+
			"the context's old certificate expires at 2026-05-12T00:00:00Z; if it is not revoked yet, an admin can run: cpctl cert revoke "+serial+"\n")
	if r := w.Run("tenant", "list"); r.Code != 0 || w.As != nil {
		t.Errorf("afterwards the local node is not used: %s", r.Err)
	}
}

func TestContextShowReportsTheSourceOfEachSetting(t *testing.T) {
	ca := clitest.NewIssuer(t)
	prod := ca.Issue("prod", clitest.Ana(), clitest.Now, clitest.Quarter)
	prod.Tenant = "acme"
	w := clitest.NewWorld().At(t, prod, config.Context{Name: "stage", Servers: []string{"h:1"}})
	settings := func(args ...string) map[string]cli.Setting {
		t.Helper()
		r := w.Run(append([]string{"context", "show", "-o", "json"}, args...)...)
		var doc struct {
			Kind, Name string
			Settings   []cli.Setting
		}
		require.Equal(t, 0, r.Code, r.Err)
		require.NoError(t, json.Unmarshal([]byte(r.Out), &doc), r.Out)
		require.Equal(t, "context", doc.Kind)
		if strings.Contains(r.Out, "PRIVATE KEY") {
			t.Error("the output contains the key")
		}
		out := map[string]cli.Setting{}
		for _, s := range doc.Settings {
			out[s.Name] = s
		}
		return out
	}
	check := func(got map[string]cli.Setting, want ...cli.Setting) {
		t.Helper()
		for _, s := range want {
			if g := got[s.Name]; !reflect.DeepEqual(g, s) {
				t.Errorf("got %+v, want %+v", g, s)
			}
		}
	}
	check(settings(), cli.Setting{Name: "context", Value: "prod", Source: "current"}, cli.Setting{Name: "config", Value: w.Config(), Source: "default"},
		cli.Setting{Name: "server", Value: "10.0.0.1:7700,10.0.0.2:7700", Source: "context", From: "prod"}, cli.Setting{Name: "tenant", Value: "acme", Source: "context", From: "prod"},
		cli.Setting{Name: "cert", Value: "operator/ana of cluster c-1, until 2026-05-12T00:00:00Z, 90d left", Source: "context", From: "prod"},
		cli.Setting{Name: "ca", Value: "cpctl cluster c-1, until 2036-02-08T00:00:00Z", Source: "context", From: "prod"}, cli.Setting{Name: "key", Value: "stored (not shown)", Source: "context", From: "prod"},
		cli.Setting{Name: "output", Value: "json", Source: "flag", From: "--output"}, cli.Setting{Name: "timeout", Value: "30s", Source: "default"}, cli.Setting{Name: "no-input", Value: "false", Source: "default"})
	w.Env["CPCTL_TENANT"], w.Env["CPCTL_TIMEOUT"], w.Env["CPCTL_CONTEXT"] = "globex", "5s", "stage"
	check(settings("-s", "x:1"), cli.Setting{Name: "context", Value: "stage", Source: "environment", From: "CPCTL_CONTEXT"}, cli.Setting{Name: "server", Value: "x:1", Source: "flag", From: "--server"},
		cli.Setting{Name: "tenant", Value: "globex", Source: "environment", From: "CPCTL_TENANT"}, cli.Setting{Name: "timeout", Value: "5s", Source: "environment", From: "CPCTL_TIMEOUT"},
		cli.Setting{Name: "cert", Source: "default"})
	check(settings("prod"), cli.Setting{Name: "context", Value: "prod", Source: "flag", From: "NAME"}, cli.Setting{Name: "server", Value: "10.0.0.1:7700,10.0.0.2:7700", Source: "context", From: "prod"})
	w.Env = map[string]string{"HOME": w.Env["HOME"], "CPCTL_CERT": w.File(t, "a.crt", prod.Certificate)}
	check(settings("--key", "a.key"), cli.Setting{Name: "key", Value: "a.key", Source: "flag", From: "--key"}, cli.Setting{Name: "ca", Value: "cpctl cluster c-1, until 2036-02-08T00:00:00Z", Source: "context", From: "prod"},
		cli.Setting{Name: "cert", Value: w.Env["CPCTL_CERT"] + " (operator/ana of cluster c-1, until 2026-05-12T00:00:00Z, 90d left)", Source: "environment", From: "CPCTL_CERT"})

	w = clitest.NewWorld().At(t)
	w.Run("context", "show", "--config", "none.yaml").Want(t, 2, "", "cpctl: none.yaml: no such file or directory\n  to create it, run: cpctl --config none.yaml login\n")
	r := w.Run("context", "show", "--no-headers", "--data-dir", "/d")
	if r.Code != 0 || !strings.HasPrefix(r.Out, "context    -                  default\n") || !strings.Contains(r.Out, "\nserver     unix:/d/cpctl.sock   flag --data-dir\n") {
		t.Logf("%q", r.Out)
	}
	for _, line := range []string{"context -", "server unix:/d/cpctl.sock flag --data-dir", "tenant - default", "output table default"} {
		if !strings.Contains(strings.Join(strings.Fields(r.Out), " "), line) {
			t.Errorf("without a context: the output lacks %q:\n%s", line, r.Out)
		}
	}
}

func TestCertAndKeyFlagsMustBeUsedTogether(t *testing.T) {
	ca := clitest.NewIssuer(t)
	prod, own := ca.Issue("prod", clitest.Ana(), clitest.Now, clitest.Quarter), ca.Issue("own", clitest.Ana(), clitest.Now.Add(-clitest.Quarter*3/4), clitest.Quarter)
	w := clitest.NewWorld().At(t, prod)
	crt, key, caFile := w.File(t, "a.crt", own.Certificate), w.File(t, "a.key", string(own.Key)), w.File(t, "ca.crt", own.CA)
	w.Run("tenant", "list", "--cert", crt).Want(t, 2, "", "cpctl: --cert and --key must be used together\n  pass both, or set CPCTL_CERT and CPCTL_KEY\n")
	w.Run("tenant", "list", "--cert", crt, "--key", "none").Want(t, 2, "", "cpctl: none: no such file or directory\n")
	w.Env["CPCTL_KEY"] = key
	r := w.Run("tenant", "list", "--cert", crt)
	require.Equal(t, 0, r.Code, r.Err)
	assert.Equal(t, own.Certificate, string(w.As.CertPEM))
	assert.Equal(t, string(own.Key), string(w.As.KeyPEM))
	assert.Equal(t, prod.CA, string(w.As.CAPEM))
	if want := "the certificate in " + crt + " expires in 22d; only certificates in a context are renewed automatically; to create a context, run: cpctl login\n"; r.Err != want {
		t.Errorf("got %q, want %q", r.Err, want)
	}
	if err := os.Chmod(key, 0o644); err != nil {
		t.Fatal(err)
	}
	if r := w.Run("tenant", "list", "--cert", crt, "-o", "name"); !strings.HasPrefix(r.Err, key+" has mode 0644, so other users can read the key; to fix this, run: chmod 600 "+key+"\n") {
		t.Errorf("got %q", r.Err)
	}
	w.Run("tenant", "list", "--cert", crt, "-q", "-o", "name").Want(t, 0, "tenant/acme\ntenant/globex\n", "")
	w.Run("tenant", "list", "-s", "h:1", "--cert", crt, "--data-dir", "/d").Want(t, 2, "",
		"cpctl: a client certificate also requires the cluster's CA certificate\n  pass --ca FILE or set CPCTL_CA; the file is tls/ca.crt in a node's data directory\n")
	if r := w.Run("tenant", "list", "-s", "h:1", "--cert", crt, "--ca", caFile, "-q", "-o", "name"); r.Code != 0 || string(w.As.CAPEM) != own.CA {
		t.Errorf("with all three: exit %d, %s", r.Code, r.Err)
	}
}

func TestCredentialFilesAcceptCommonEncodings(t *testing.T) {
	ca := clitest.NewIssuer(t)
	own := ca.Issue("own", clitest.Ana(), clitest.Now, clitest.Quarter)
	w := clitest.NewWorld()
	mark := "\xEF\xBB\xBF"
	crt := clitest.SaveFile(t, "a.crt", "\xFF\xFE"+clitest.UTF16LE(own.Certificate))
	key, caFile := clitest.SaveFile(t, "a.key", mark+string(own.Key)), clitest.SaveFile(t, "ca.crt", mark+own.CA)
	r := w.Run("tenant", "list", "-s", "h:1", "--cert", crt, "--key", key, "--ca", caFile, "-o", "name")
	require.Equal(t, 0, r.Code, r.Err)
	assert.Equal(t, own.Certificate, string(w.As.CertPEM))
	assert.Equal(t, string(own.Key), string(w.As.KeyPEM))
	assert.Equal(t, own.CA, string(w.As.CAPEM))
}

func TestContextNameCompletion(t *testing.T) {
	w := clitest.NewWorld().At(t, config.Context{Name: "prod"}, config.Context{Name: "stage"})
	for args, want := range map[string]string{
		"context use ": "prod\nstage\n:4\n", "context show s": "stage\n:4\n", "context delete prod ": "stage\n:4\n",
		"context use prod ": ":4\n", "tenant list --context ": "prod\nstage\n:4\n", "login --name ": "prod\nstage\n:4\n",
	} {
		if r := w.Run(append([]string{"__complete"}, strings.Split(args, " ")...)...); r.Out != want {
			t.Errorf("%q: %q, want %q", args, r.Out, want)
		}
	}
	if len(w.Dialed) > 0 {
		t.Error("a server was contacted")
	}
}

func TestInvalidConfigFileIsReported(t *testing.T) {
	for text, want := range map[string]string{
		"format_version: \"1.0\"\ncurrent_context: gone\ncontexts: []\n":                                 "current context \"gone\" not found\n  select a context: cpctl context use NAME\n",
		"format_version: \"1.0\"\ncurrent_context: a\ncontexts:\n- name: a\n  servers: [\"10.0.0.1\"]\n": "context \"a\", server \"10.0.0.1\" is not a valid address\n",
		"format_version: \"1.0\"\ncontexts:\n- nam: a\n":                                                 "line 3, column 3: unknown field \"nam\"",
	} {
		w := clitest.NewWorld().At(t, config.Context{Name: "x"})
		if err := os.WriteFile(w.Config(), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		r := w.Run("tenant", "list")
		assert.Equal(t, 2, r.Code, want)
		assert.Contains(t, r.Err, want)
		assert.Empty(t, w.Dialed, want)
	}
	w := clitest.NewWorld().At(t)
	if err := os.MkdirAll(strings.TrimSuffix(w.Config(), "/config.yaml"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(w.Config(), []byte("format_version: \"7.1\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := w.Run("tenant", "list"); r.Code != 12 {
		t.Errorf("a later version: exit %d, %s", r.Code, r.Err)
	}
	if _, err := config.Read(w.Config()); !errors.Is(err, store.ErrNewer) || errors.Is(err, fs.ErrNotExist) {
		t.Error(err)
	}
}
