//go:build integration

package manual_test

import "testing"

func TestCopyAndItsRecoveryLeaveProductionRunning(t *testing.T) {
	t.Parallel()
	w := openWithProcedures(t, nil)
	w.must(startThreeNodes...)
	w.script("a clone", `
		address() { sed -n 's/^ready: .* //p' $1.log; }
		signal() { kill -$1 $(cat n1/lock) $(cat n2/lock) $(cat n3/lock); }
		log_in() {
			cpctl token create --data-dir n1 --role reader --name ana --quiet | cpctl login $(address n1) --token-file - --name prod "$@"
		}
		unset CPCTL_SERVER CPCTL_DATA_DIR
		log_in
		cpctl tenant create acme --data-dir n3
		signal STOP; cp -a n3 copy; signal CONT
		exits 8 "already running at $(address n3)" timeout 60 cpctl node --data-dir copy --listen localhost:0
		exits 8 'rm .*copy/copy.json' timeout 60 cpctl node --data-dir copy --listen localhost:0`)
	w.script("a read from the recovered clone", `
		signal STOP; cpctl recover run --dir copy --yes; signal CONT
		cpctl node --data-dir copy --listen localhost:0 >copy.log 2>&1 &
		await 'grep -s ^ready: copy.log'
		cpctl tenant get acme --server $(address copy)
		cpctl tenant get acme`)
	w.script("a login that moves to the clone and back", `
		await 'CPCTL_SERVER=$(address copy) cpctl tenant get acme && fails cpctl tenant get acme'
		exits 7 'cpctl login .* --replace' cpctl tenant get acme
		cpctl cert revoke ana --yes --data-dir n1
		log_in --replace
		cpctl cluster health --wait --can-lose 1`)
}

// A backup tool reads the log before a write, and the records of its end afterward.
func TestTornCopyIsRescued(t *testing.T) {
	t.Parallel()
	w := openWithProcedures(t, nil)
	w.saveScript("rescue", shellBlock(t, "docs/reference/backup.md", "raft/tail"))
	w.script("the backup", `
		mkdir -p var/lib
		export CPCTL_DATA_DIR=var/lib/cpctl
		start() { packaged_node $CPCTL_DATA_DIR --name n1 --listen 127.0.0.1:0 >>node.log 2>&1 & }
		stop() { local pid=$(cat $1/lock); kill $pid; wait $pid; }
		start
		cpctl cluster health --wait
		cpctl tenant create acme
		token=$(cpctl token create --role mirror --name old --all-tenants --out old.token -o name)
		kill -STOP $!; cp -a $CPCTL_DATA_DIR torn; kill -CONT $!
		cpctl token revoke $token --yes
		cpctl tenant disable acme
		cpctl audit -o json >audit.jsonl
		stop $CPCTL_DATA_DIR
		cp $CPCTL_DATA_DIR/raft/{tail,committed} torn/raft/
		rm -r $CPCTL_DATA_DIR
		as_service() (packaged_node "$@")
		exits 11 'log ends at entry' as_service torn --listen localhost:0
		exits 11 'backup.md#file-level-backups' cpctl recover plan --dir torn`)
	w.script("the rescue", "bash rescue >recovered")
	w.startPrivately("torn")
	w.wantLost(listAfterRecovery(t), "token.revoke tenant.update")
	w.script("the usual start", `
		cpctl token revoke $token --yes --data-dir torn
		stop torn
		mv torn $CPCTL_DATA_DIR
		start
		cpctl cluster health --wait
		cpctl token list | grep 'old .* revoked'`)
}
