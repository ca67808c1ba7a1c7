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
	w.script("the backup", startExampleNode+`
		pid=$(cat $CPCTL_DATA_DIR/lock)
		kill -STOP $pid; cp -a $CPCTL_DATA_DIR torn; kill -CONT $pid
		cpctl tenant create late
		kill $pid; wait $pid
		cp $CPCTL_DATA_DIR/raft/{tail,committed} torn/raft/
		exits 11 'log ends at entry' timeout 60 cpctl node --data-dir torn --listen localhost:0`)
	w.script("the rescue", `
		bash rescue
		cpctl node --data-dir torn --listen localhost:0 >torn.log 2>&1 &
		cpctl cluster health --wait --data-dir torn
		cpctl client disable acme/web --data-dir torn`)
}
