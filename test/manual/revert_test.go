//go:build integration

package manual_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
)

// machines defines the commands with which a test operates its machines. Each is a directory, which stands
// for the root of its file system. The only change since the snapshots is one revocation, so a reverted
// node that merely starts would take it back at the mirror.
const machines = `
	start() {
		(cd $1; exec cpctl node --data-dir var/lib/cpctl --name $1 --listen $(cat ../$1.address) "${@:2}" >>../$1.log 2>&1) &
	}
	stop() {
		local pid=$(cat $1/var/lib/cpctl/lock)
		kill $pid
		await "! kill -0 $pid 2>/dev/null"
	}
	join() {
		for n in ${nodes#n1}; do start $n --join $CPCTL_SERVER; done
		cpctl cluster health --wait --can-lose $spare
	}
	revert() { for n in $nodes; do rm -r $n/var; cp -a $n.snapshot $n/var; : >$n/var/lib/cpctl/lock; done; }
	start_mirror() {
		cpctl mirror --server $(cat n1.address) --token-file m.token --data-dir m --name m >m.log 2>&1 &
	}
	# The mirror's copy is a log of every state that it has accepted.
	enabled_states() { tr -d ' \n\0' <m/mirror.state | grep -ao '"client_id":"leaked"[^[]*"enabled":true' | wc -l; }

	export CPCTL_SERVER=unix:$PWD/n1/var/lib/cpctl/cpctl.sock
	for n in $nodes; do mkdir -p $n/var/lib; done
	start n1
	cpctl cluster health --wait
	join
	cpctl tenant create acme
	cpctl client create leaked -t acme --grant-type client_credentials
	cpctl token create --role mirror --name m --all-tenants --out m.token
	start_mirror
	await 'grep -s ^ready: m.log'

	for n in $nodes; do
		kill -STOP $(cat $n/var/lib/cpctl/lock)
		cp -a $n/var $n.snapshot
		kill -CONT $(cat $n/var/lib/cpctl/lock)
	done
	cpctl client disable leaked -t acme --wait-all
	test $(enabled_states) = 1`

// serviceManager stands in for systemctl on one of the [machines]. It leaves the start to the test's shell.
const serviceManager = `
systemctl() {
	local pid=$(cat var/lib/cpctl/lock)
	case $1 in
	stop) ! kill $pid 2>/dev/null || while kill -0 $pid 2>/dev/null; do sleep 0.05; done ;;
	start) touch started ;;
	esac
}
`

func TestRevertProceduresKeepARevocation(t *testing.T) {
	t.Parallel()
	needPrograms(t, "tar")
	for name, procedure := range map[string]string{
		"keep the directories": `
			for n in $nodes; do (cd $n; bash ../save); done
			revert
			(cd n1; fails bash ../save) # it would replace the newer copy
			(cd n1; mv node.tgz good.tgz; head -c 1000 good.tgz >node.tgz; fails bash ../put-back; test ! -e started; mv good.tgz node.tgz)
			for n in $nodes; do (cd $n; bash ../put-back; rm started); start $n; done`,

		// Before the restore, the mirror tries at once to reach a node.
		"restore an archive": `
			cpctl snapshot save --stale n1/backup.tgz
			for n in $nodes; do stop $n; done
			revert
			mkdir bin
			program bin/cpctl "[ \$1 != restore ] || { touch ../waiting; until [ -e ../tried ]; do sleep 0.05; done; }; exec $(command -v cpctl) \"\$@\""
			(cd n1; unset CPCTL_SERVER; PATH=$PWD/../bin:$PATH exec bash ../restore) &
			procedure=$!
			await 'test -e waiting'
			pid=$(cat m/lock); kill -9 $pid; await "! kill -0 $pid 2>/dev/null"
			start_mirror
			await 'grep -s "cannot follow a member\|msg=connected" m.log'
			touch tried
			wait $procedure

			for n in ${nodes#n1}; do mv $n/var/lib/cpctl $n/aside; done
			start n1
			cpctl cluster health --wait
			join`,
	} {
		for _, nodes := range [][]string{{"n1"}, {"n1", "n2", "n3"}} {
			t.Run(fmt.Sprintf("%s of %d", name, len(nodes)), func(t *testing.T) {
				t.Parallel()
				w := openWithProcedures(t, nil)
				w.saveScript("save", serviceManager+shellBlock(t, recoveryPage, ">node.tgz"))
				w.saveScript("put-back", serviceManager+shellBlock(t, recoveryPage, "tar -xzf node.tgz"))
				w.saveScript("restore", strings.Replace(shellBlock(t, recoveryPage, "--node n1"), "127.0.0.1:7799", live.ReserveAddress(t), 1))
				w.must(slowElections, fmt.Sprintf("nodes='%s' spare=%d", strings.Join(nodes, " "), len(nodes)/2))
				for _, n := range nodes {
					w.must(fmt.Sprintf("echo %s >%s.address", live.ReserveAddress(t), n))
				}

				w.script("the snapshots", machines)
				w.script("the procedure", procedure)
				w.script("the result", `
					await 'cpctl cluster mirrors | grep "^m .* current "'
					exits 0 '1 of 1 mirror' cpctl scope create later -t acme --wait-all --timeout 60s
					grep '"enabled": false' m/data/tenants/acme/clients/leaked.json
					test $(enabled_states) = 1`)
			})
		}
	}
}
