package daemon

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// guideCommands returns the sh blocks of a section of the guide.
func guideCommands(t *testing.T, page, heading string) (blocks []string) {
	t.Helper()
	_, section, _ := strings.Cut(read(t, "../../docs/guide/"+page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no commands under %q", page, heading)
	}
	return blocks
}

// TestProductionGuideWithSystemd runs the guide's commands unchanged: it installs the package on four
// machines with real systemd, gets a token, saves a backup, upgrades, and replaces two nodes.
func TestProductionGuideWithSystemd(t *testing.T) {
	unshare := need(t, "unshare")
	for _, program := range []string{"systemd-nspawn", "ip", "apt", "openssl", "curl"} {
		need(t, program)
	}
	if os.Getuid() != 0 {
		t.Skip("only root can start other systems")
	}

	install := guideCommands(t, "4-production.md", "systemd")
	version := regexp.MustCompile(`cpctl_(\S+)_amd64.deb`).FindStringSubmatch(install[0])[1]
	dir := filepath.Join(t.TempDir(), "dist")
	t.Setenv("TARGETS", "linux/amd64")
	run(t, "../..", "packaging/release", version, dir)

	upgrade := guideCommands(t, "6-back-up-and-upgrade.md", "Upgrade")
	backUp := guideCommands(t, "6-back-up-and-upgrade.md", "Save a backup")[0] +
		"cpctl snapshot save prod.tgz\ncpctl snapshot verify prod.tgz --cluster-key-file prod.key --require-authentic\n"
	requestToken := install[slices.IndexFunc(install, func(block string) bool { return strings.HasPrefix(block, "curl ") })]
	const troubleshooting = "7-troubleshooting.md"
	check := "ssh root@10.0.0.10 " + strings.TrimSpace(guideCommands(t, troubleshooting, "A token is refused")[0]) +
		" || test $? = 20 # the SSO is down\n"
	replaceNode := "ssh root@10.0.0.3 'systemctl kill --signal=KILL cpctl; systemctl stop cpctl; rm -r /var/lib/cpctl /etc/cpctl/*'\n" +
		guideCommands(t, troubleshooting, "Replace a node")[0]
	forNode := func(n, commands string) string {
		return strings.NewReplacer("10.0.0.3", "10.0.0."+n, "n3", "n"+n).Replace(commands)
	}
	script := `install -D cpctl-linux-amd64 bin/cpctl
		export HOME=$PWD PATH=$PWD/bin:$PATH CURL_CA_BUNDLE=tls.crt no_proxy='*'
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=guide \
			-addext subjectAltName=DNS:id.acme.example -keyout tls.key -out tls.crt
		mkdir cpctl-guide
		echo secret >cpctl-guide/corp.secret
		echo 'corp: {issuer: "http://127.0.0.1:1", client_id: cpctl, client_secret: {file: corp.secret}, tenants: [acme]}' >cpctl-guide/upstreams.yaml
		` + strings.Join(install, "") + backUp +
		upgrade[0] + forNode("2", upgrade[0]) + forNode("1", upgrade[0]) + upgrade[1] + check +
		replaceNode + forNode("1", replaceNode) + requestToken

	machines, err := filepath.Abs("testdata/machines")
	if err != nil {
		t.Fatal(err)
	}
	output := run(t, dir, slices.Concat([]string{unshare}, namespaces, []string{"sh", machines, "bash", "-exo", "pipefail", "-c", script})...)
	if n := strings.Count(output, `{"access_token":"ey`); n != 2 {
		t.Errorf("got %d tokens, want one before and one after the upgrade:\n%s", n, output)
	}
	if !strings.Contains(output, "people log in through upstream corp") {
		t.Errorf("--check did not report the upstream:\n%s", output)
	}
}
