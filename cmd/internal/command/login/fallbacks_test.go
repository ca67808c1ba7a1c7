package login

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/internal/files/config"
	"github.com/cpctl/cpctl/pkg/rpc"
)

// dialOptions runs a command line that must succeed, and returns the options of its last client.
func dialOptions(t *testing.T, w *clitest.World, line string) (last rpc.Options) {
	t.Helper()
	r := w.With(func(e *cli.Env) {
		e.Dial = func(o rpc.Options) cli.Cluster { last = o; return w.Fake }
	}, strings.Fields(line)...)
	if r.Code != 0 {
		t.Fatalf("%s: exit %d: %s", line, r.Code, r.Err)
	}
	return last
}

func TestFallbackServersAreLearnedAndRefreshed(t *testing.T) {
	l := newLoginWorld(t)
	want := func(line, fallbacks string) {
		t.Helper()
		if got := strings.Join(dialOptions(t, l.World, line).Fallbacks, ","); got != fallbacks {
			t.Errorf("%s: fallbacks %q, want %q", line, got, fallbacks)
		}
	}
	l.MemberAddresses = []string{"h:1", "h:3"}
	l.login()
	saved, _ := os.ReadFile(l.Config())

	l.MemberAddresses = []string{"h:4", "unix:/s"}
	want("tenant list", "h:3")
	want("tenant list", "h:4")
	if r := l.Run("context", "show"); !strings.Contains(r.Out, "h:4") {
		t.Errorf("context show lacks the fallbacks:\n%s", r.Out)
	}
	if current, _ := os.ReadFile(l.Config()); !bytes.Equal(current, saved) || bytes.Contains(saved, []byte("h:3")) {
		t.Error("the members are in the config file, which earlier versions could then not read")
	}

	l.MemberAddresses = []string{"h:5"}
	want("tenant list --server h:1", "")
	want("tenant list", "h:4")

	l.Run("context", "set", "--server", "h:1")
	want("cluster leave --yes", "")
	want("tenant list", "h:5")

	l.Run("logout", "--yes")
	if left := l.leftovers(); len(left) > 0 {
		t.Errorf("left behind after logout: %v", left)
	}
}

func TestFallbackServersTolerateAnUnusableCache(t *testing.T) {
	w, _ := clitest.DueWorld(t, 0)
	w.MemberAddresses = []string{"h:3"}
	cache := w.Config() + ".cache"

	if err := os.Mkdir(cache, 0o700); err != nil { // unlike permissions, this also stops root from writing
		t.Fatal(err)
	}
	w.Run("tenant", "list", "-o", "name").Want(t, 0, "tenant/acme\ntenant/globex\n", "")

	os.Remove(cache)
	if err := os.WriteFile(cache, []byte("{damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	w.Run("tenant", "list", "-o", "name").Want(t, 0, "tenant/acme\ntenant/globex\n", "")
	if got := config.ReadCached(w.Config(), "prod").Members; len(got) != 1 {
		t.Errorf("members after a damaged cache: %v", got)
	}
}

func TestLoginIsSuggestedOnlyIfNoContextOrLocalNodeExists(t *testing.T) {
	w := clitest.NewWorld().At(t)
	for line, want := range map[string]bool{"tenant list": true, "tenant list --data-dir /d": false, "tenant list -s unix:/s": false} {
		if got := dialOptions(t, w, line).SuggestLogin; got != want {
			t.Errorf("%s: SuggestLogin = %v", line, got)
		}
	}
	w.Env["CPCTL_DATA_DIR"], _ = localNode(t, clitest.SomeCluster)
	if dialOptions(t, w, "tenant list").SuggestLogin {
		t.Error("login is suggested to a user who has a node")
	}
}

func TestContextSet(t *testing.T) {
	w, before := clitest.DueWorld(t, 0)
	w.Run("context", "set", "-t", "acme").Want(t, 0, "context/prod updated\n", "")
	w.Run("context", "set", "prod", "-t", "acme").Want(t, 0, "context/prod unchanged\n", "")
	w.Run("context", "set", "context/prod", "-s", "h:8,h:9").Want(t, 0, "context/prod updated\n", "")
	c := w.Kept(t).Find("prod")
	assert.Equal(t, "acme", c.Tenant)
	assert.Equal(t, []string{"h:8", "h:9"}, c.Servers)
	assert.Equal(t, before.Key, c.Key)

	w.Env["CPCTL_SERVER"] = "other:1"
	w.Run("context", "set", "-t", "")
	if c := w.Kept(t).Find("prod"); c.Tenant != "" || c.Servers[0] != "h:8" {
		t.Errorf("saved %+v", c)
	}
	for args, code := range map[string]int{"": 2, "-s h": 2, "-s h:1,": 2, "-t Not/Slug": 2, "-t acme --ca f": 2, "prdo -t acme": 3} {
		if r := w.Run(strings.Fields("context set " + args)...); r.Code != code {
			t.Errorf("context set %s: exit %d, want %d: %s", args, r.Code, code, r.Err)
		}
	}
}
