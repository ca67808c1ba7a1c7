//go:build linux

package cmd

import (
	"os"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/embedded/embeddedtest"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/support/issuer"
	"github.com/cpctl/cpctl/test/support/privilege"
)

// mountFile mounts source on the file target, as a container does. Only the calling goroutine sees the mount.
func mountFile(t *testing.T, source, target string) {
	runtime.LockOSThread() // never unlocked, so no other test runs in this namespace
	if err := syscall.Unshare(syscall.CLONE_NEWNS); err != nil {
		t.Skipf("cannot create a mount namespace: %v", err)
	}
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		t.Skipf("cannot make the mounts private: %v", err)
	}
	require.NoError(t, syscall.Mount(source, target, "", syscall.MS_BIND, ""))
	t.Cleanup(func() { syscall.Unmount(target, syscall.MNT_DETACH) })
}

func TestMountedFileIsRefusedBeforeACredentialIsLost(t *testing.T) {
	privilege.NeedRoot(t, "mount a file")
	member, dataDir := embeddedtest.Start(t)
	dir := t.TempDir()
	w := clitest.NewWorld().At(t)
	run := func(line string) clitest.Result {
		dial := func(e *Env) { e.Dial = func(o rpc.Options) Cluster { return rpc.NewClient(o) } }
		return w.With(dial, strings.Fields(strings.ReplaceAll(line, "DIR", dir))...)
	}
	must := func(line string) {
		t.Helper()
		r := run(line)
		require.Zero(t, r.Code, "%s: %s", line, r.Err)
	}
	w.Env["CPCTL_DATA_DIR"] = dataDir
	const create = "client create --grant-type client_credentials "
	must("tenant create acme")
	const rotation = "client secret rotate acme/batch --overlap 0s --secret-out DIR/secret --request-id job-1"
	must(create + "acme/batch --secret-out DIR/secret")
	must(rotation)
	must("token create --role reader --name ana --out DIR/token")
	ci := issuer.New(t)
	require.NoError(t, os.WriteFile(dir+"/jwks", ci.JWKS(), 0o600))
	require.NoError(t, os.WriteFile(dir+"/jwt", []byte(ci.Sign(map[string]any{"sub": "job", "aud": "cpctl"})), 0o600))
	trust := run("trust create ci --issuer " + ci.URL + " --audience cpctl --jwks-file DIR/jwks --claim sub=job --role reader")
	fingerprint := regexp.MustCompile(`--ca-fingerprint \S+`).FindString(trust.Out + trust.Err)
	require.NotEmpty(t, fingerprint, trust.Err)
	deployed, err := os.ReadFile(dir + "/secret")
	require.NoError(t, err)

	for _, name := range []string{"null", "config"} {
		require.NoError(t, os.WriteFile(dir+"/"+name, nil, 0o600))
	}
	require.NoError(t, os.Symlink("config", dir+"/link"))
	mountFile(t, dir+"/secret", dir+"/secret")
	mountFile(t, dir+"/config", dir+"/config")
	mountFile(t, os.DevNull, dir+"/null")

	login := "login " + member.Address() + " --token-file DIR/token --config "
	trustLogin := "login " + member.Address() + " --trust ci " + fingerprint + " --token-file DIR/jwt --config "
	for _, line := range []string{
		"client secret rotate acme/batch --overlap 0s --secret-out DIR/secret",
		"client secret rotate acme/batch --overlap 0s --secret-out DIR/secret --request-id job-2",
		create + "acme/other --secret-out DIR/secret",
		login + "DIR/config",
		login + "DIR/link",
		trustLogin + "DIR/config",
	} {
		r := run(line)
		assert.Equal(t, 2, r.Code, line)
		assert.Contains(t, r.Err, "is a mounted file", line)
	}

	// Nothing was changed.
	w.Stdin = string(deployed)
	must("client verify-secret acme/batch")
	assert.Equal(t, 3, run("client get acme/other").Code, "exit code for the refused client")

	// Commands that replace no mounted file still work.
	must(rotation) // only a replay
	must(create + "acme/batch --if-not-exists --secret-out DIR/secret")
	must("client create acme/web --public --redirect-uri https://a.example --secret-out DIR/config")
	must("client secret rotate acme/batch --dry-run --secret-out DIR/secret")
	must("client secret rotate acme/batch --secret-out DIR/null")
	clitest.WantFile(t, dir+"/secret", string(deployed))
	must(login + "DIR/other-config")
	must(trustLogin + "DIR/trust-config")

	// A script may take exit 4 to mean that it is logged in already.
	mountFile(t, dir+"/other-config", dir+"/other-config")
	for line, want := range map[string]int{
		login + "DIR/other-config":           4,
		trustLogin + "DIR/other-config":      4,
		login + "DIR/other-config --replace": 2,
	} {
		r := run(line)
		assert.Equal(t, want, r.Code, "%s: %s", line, r.Err)
	}
}
