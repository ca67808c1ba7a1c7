//go:build unix

package savefile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOutputPathCannotOverwriteANodesFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, file := range []string{"n1/node.json", "n1/cluster.key", "n1/tls/node.key", "disk/raft.db", "run/data/.applied", "web/node.json", "safe/cluster.key"} {
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte("original"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for link, target := range map[string]string{
		"n1/raft":  "../disk",
		"node":     "n1",
		"key":      "node/cluster.key",
		"chain":    "key",
		"certs":    "n1/tls",
		"dangling": "n1/drift.json",
		"loop":     "loop/loop",
		"away":     "safe",
	} {
		if err := os.Symlink(target, link); err != nil {
			t.Fatal(err)
		}
	}

	rejected := `n1/cluster.key ./n1//node.json n1/tls n1/tls/new/file n1/raft/raft.db n1/raft.before-2/raft.db n1/deleted/x.tgz
		n1/node.running n1/tls.new n1/tls.next/node.key n1/raft.new node/cluster.key key chain certs/node.key certs/../cluster.key dangling run/data/tenants/x.json run/data.fresh`
	for _, path := range strings.Fields(rejected) {
		if err := CheckOutput(path); err == nil {
			t.Errorf("%s is accepted", path)
		}
	}
	for _, path := range strings.Fields("n1 n1/mine.tgz n1/raft.tgz n1/tls.tgz n1/tls/../mine.tgz run/mine.tgz web/node.json web/data/x away/x.tgz new/cluster.key loop /dev/null") {
		if err := CheckOutput(path); err != nil {
			t.Errorf("%s is rejected: %v", path, err)
		}
	}

	err := Save("n1/cluster.key", []byte("other"))
	if b, _ := os.ReadFile("n1/cluster.key"); err == nil || string(b) != "original" {
		t.Errorf("Save returned %v, and the file has %q", err, b)
	}

	t.Chdir("certs")
	if CheckOutput("node.key") == nil || CheckOutput("../../x.tgz") != nil {
		t.Errorf("inside a node: %v, %v", CheckOutput("node.key"), CheckOutput("../../x.tgz"))
	}
}
