//go:build integration

package manual_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// TestCIJobExamples runs each job of the page on scripts in a shell of its own, after the page's first lines.
func TestCIJobExamples(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("jq"); err != nil {
		t.Skip(err)
	}
	const page = "docs/reference/scripts.md"
	w := open(t)
	w.writeNamedFile(".", blocks(t, page, "yaml")[0])
	first := blocks(t, page, "sh")[0].text()
	for name, text := range map[string]string{"push": "--secrets-out", "close": "tenant delete", "deploy": "smoke-test", "nightly": "--offline"} {
		job := systemPath.ReplaceAllString(first+shellBlock(t, page, text), "${1}.${2}")
		if err := os.WriteFile(filepath.Join(w.home, "work", name), []byte(job), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	w.script("starting the node", startExampleNode+`
		cpctl token create --role admin --name ci | cpctl login $node --token-file - --name production
		program() { printf '#!/bin/sh\n%s\n' "$2" >$1; chmod +x $1; }
		fails() { ! "$@"; }`)

	w.script("a preview", `
		program store-secret 'cat >>$1.stored'
		fails env PR= bash push
		PR=7 bash push; PR=7 bash push
		cpctl client verify-secret pr-7/app <pr-7.stored
		PR=7 bash close; PR=7 bash close
		fails cpctl tenant get pr-7
		PR=7 bash push
		test $(sort -u pr-7.stored | wc -l) = 2`)

	w.script("a rollback", `
		mkdir tenants
		scope() { echo "{kind: scope, tenant: acme, name: orders, description: $1}" >tenants/orders.yaml; }
		scope good; program smoke-test true; bash deploy
		cpctl client disable acme/web
		program smoke-test false; fails bash deploy
		test $(cpctl client get acme/web -o json | jq .enabled) = false
		scope bad; fails bash deploy
		test $(cpctl scope get orders -t acme -o json | jq -r .description) = good`)

	w.script("a restore test", `
		mkdir -p data/backup
		cpctl key rotate -t acme
		cpctl cluster export-key --out safe.key --data-dir $CPCTL_DATA_DIR
		cpctl snapshot save data/backup/hourly.tgz
		bash nightly; bash nightly
		test -z "$(find . -name cluster.key)"
		touch -d '2 days ago' data/backup/hourly.tgz
		fails bash nightly`)
}
