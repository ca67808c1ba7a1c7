package recovery

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/cli/console"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// clock is the fixed current time of these tests.
var clock = time.Date(2026, time.February, 11, 0, 0, 0, 0, time.UTC)

// survivor returns the description of a node's surviving data directory.
func survivor(name string, term, index, shown, revision uint64, age time.Duration) *recovery.Survivor {
	tx := store.NewImage().Begin()
	tx.SetCounters(store.Counters{Revision: revision, Time: store.TimeOf(clock.Add(-age))})
	img, _ := tx.Freeze(index, term)
	return &recovery.Survivor{Dir: "/srv/" + name, Name: name, NodeID: "id-" + name, ClusterID: "c1", Generation: 1,
		Listen: "10.0.0." + name[1:] + ":7700", Address: "10.0.0." + name[1:] + ":7700", LastTerm: term, LastIndex: index, Shown: shown, Image: img,
		Members: []cluster.Member{{ID: "id-" + name, Name: name}}}
}

// removed returns the data directory of a node that was removed from the cluster.
func removed(name string) *recovery.Survivor {
	s := survivor(name, 4, 1042, 1040, 1003, 2*time.Hour)
	s.Gone = "it was removed from the cluster: by ana"
	s.Faults = []string{s.Gone}
	return s
}

func TestRecoveryPlanOutput(t *testing.T) {
	n2, n3 := survivor("n2", 4, 1040, 1038, 1001, 3*time.Hour), survivor("n3", 4, 1042, 1040, 1003, 2*time.Hour)
	n3.Snapshot = 512
	broken := survivor("n1", 0, 0, 1060, 0, 0)
	broken.Image, broken.Faults = nil, []string{"raft log raft/raft.db is damaged: its entry 900 is not what was written"}
	begun := survivor("n3", 0, 0, 0, 0, 0)
	begun.Image, begun.Begun = nil, 2
	other, gone := survivor("n2", 4, 1042, 1040, 1004, time.Hour), removed("n1")
	members := func(names ...string) (out []cluster.Member) {
		for _, n := range names {
			out = append(out, cluster.Member{ID: "id-" + n, Name: n, Voter: true})
		}
		return out
	}
	for _, tt := range []struct {
		fact    string
		outlook recovery.Outlook
		exit    int
		out     string
	}{
		{"of five, two are left", recovery.Outlook{All: []*recovery.Survivor{n2, n3}, Best: n3, Why: "its last entry is the latest", Voters: 5, Missing: members("n1", "n4", "n5"), Unsure: 2,
			Lost: []recovery.Loss{{Of: n2, From: 1041, To: 1041, Never: true}}}, 0, `
NODE   TERM   INDEX   SNAPSHOT   SHOWN   REVISION   DIGEST         AGE   STATE      DIR
n2        4    1040          -    1038       1001   000000000000   3h    ● intact   /srv/n2
n3        4    1042        512    1040       1003   000000000000   2h    ● intact   /srv/n3

best      n3 (/srv/n3): its last entry is the latest
cluster   c1, generation 1
voters    2 of 5 available, missing n1, n4, n5
lost      log entry 1041 on n2: it was never committed or acknowledged
          any changes that only the 3 missing voters had (cannot be determined)
kept      the entire log; the last 2 changes may not have been acknowledged
next      cpctl recover run --dir /srv/n2 --dir /srv/n3
`},
		{"the one that has shown more is damaged", recovery.Outlook{All: []*recovery.Survivor{broken, n3}, Best: n3, Why: "it is the only intact directory; n1 cannot be used", Voters: 3, Missing: members("n2"),
			Lost: []recovery.Loss{{Of: broken, From: 1043, To: 1060, Acknowledged: true}}}, 0, `
NODE   TERM   INDEX   SNAPSHOT   SHOWN   REVISION   DIGEST         AGE   STATE       DIR
n1        -       -          -    1060          -   -              -     ✗ damaged   /srv/n1
n3        4    1042        512    1040       1003   000000000000   2h    ● intact    /srv/n3
n1: raft log raft/raft.db is damaged: its entry 900 is not what was written

best      n3 (/srv/n3): it is the only intact directory; n1 cannot be used
cluster   c1, generation 1
voters    2 of 3 available, missing n2
lost      log entries 1043 to 1060, which n1 had served to readers: they were acknowledged
          any changes that only the missing voter had (cannot be determined)
next      cpctl recover run --dir /srv/n1 --dir /srv/n3 --node n3
`},
		{"a majority is here", recovery.Outlook{All: []*recovery.Survivor{n2, n3}, Best: n3, Why: "its last entry is the latest", Voters: 3, Missing: members("n1"), Majority: true}, 0, `
NODE   TERM   INDEX   SNAPSHOT   SHOWN   REVISION   DIGEST         AGE   STATE      DIR
n2        4    1040          -    1038       1001   000000000000   3h    ● intact   /srv/n2
n3        4    1042        512    1040       1003   000000000000   2h    ● intact   /srv/n3

best      n3 (/srv/n3): its last entry is the latest
cluster   c1, generation 1
voters    2 of 3 available, missing n1: this is a majority, so start these nodes; no recovery is needed
next      cpctl node --data-dir /srv/n2 --listen 10.0.0.2:7700
          cpctl node --data-dir /srv/n3 --listen 10.0.0.3:7700
`},
		{"another than the best is named", recovery.Outlook{All: []*recovery.Survivor{n2, n3}, Best: n3, Chosen: n2, Why: "its last entry is the latest", Voters: 5, Missing: members("n1", "n4", "n5"),
			Lost: []recovery.Loss{{Of: n3, From: 1041, To: 1041, Acknowledged: true}, {Of: n3, From: 1042, To: 1042}}}, 0, `
NODE   TERM   INDEX   SNAPSHOT   SHOWN   REVISION   DIGEST         AGE   STATE      DIR
n2        4    1040          -    1038       1001   000000000000   3h    ● intact   /srv/n2
n3        4    1042        512    1040       1003   000000000000   2h    ● intact   /srv/n3

best      n3 (/srv/n3): its last entry is the latest
chosen    n2 (/srv/n2), selected by --node
cluster   c1, generation 1
voters    2 of 5 available, missing n1, n4, n5
lost      log entry 1041, which n3 had served to readers: it was acknowledged
          log entry 1042 on n3: it is not known whether it was acknowledged
          changes that only n3 has: it is at revision 1003, and n2 is at 1001
          any changes that only the 3 missing voters had (cannot be determined)
next      cpctl recover run --dir /srv/n2 --dir /srv/n3 --node n2
`},
		{"others answer, and two differ", recovery.Outlook{All: []*recovery.Survivor{n3, other}, Best: n3, Why: "because", Voters: 5, Missing: members("n1", "n4", "n5"),
			Answers: []recovery.Answer{{Name: "n1", NodeID: "id-n1", Address: "10.0.0.1:7700", Generation: 1}}, Differ: [][2]*recovery.Survivor{{n3, other}}}, 0, `
NODE   TERM   INDEX   SNAPSHOT   SHOWN   REVISION   DIGEST         AGE   STATE      DIR
n3        4    1042        512    1040       1003   000000000000   2h    ● intact   /srv/n3
n2        4    1042          -    1040       1004   000000000000   1h    ● intact   /srv/n2

best       n3 (/srv/n3): because
cluster    c1, generation 1
voters     2 of 5 available, missing n1, n4, n5
running    n1 at 10.0.0.1:7700 is running: the cluster is still available
mismatch   ` + differText([2]*recovery.Survivor{n3, other}) + `
lost       nothing from these directories
           any changes that only the 3 missing voters had (cannot be determined)
next       cpctl node --data-dir /srv/n3 --listen 10.0.0.3:7700
           cpctl node --data-dir /srv/n2 --listen 10.0.0.2:7700
`},
		{"a member that was removed", recovery.Outlook{All: []*recovery.Survivor{gone}}, 11, `
NODE   TERM   INDEX   SNAPSHOT   SHOWN   REVISION   DIGEST         AGE   STATE       DIR
n1        4    1042          -    1040       1003   000000000000   2h    ✗ removed   /srv/n1
n1: it was removed from the cluster: by ana
`},
		{"a recovery was cut short", recovery.Outlook{All: []*recovery.Survivor{begun}, Best: begun, Why: "its recovery as generation 2 was begun and has to be finished"}, 0, `
NODE   TERM   INDEX   SNAPSHOT   SHOWN   REVISION   DIGEST   AGE   STATE          DIR
n3        -       -          -       -          -   -        -     ! unfinished   /srv/n3

best   n3 (/srv/n3): its recovery as generation 2 was begun and has to be finished
next   cpctl recover run --dir /srv/n3
`},
		{"none is whole", recovery.Outlook{All: []*recovery.Survivor{broken}}, 11, `
NODE   TERM   INDEX   SNAPSHOT   SHOWN   REVISION   DIGEST   AGE   STATE       DIR
n1        -       -          -    1060          -   -        -     ✗ damaged   /srv/n1
n1: raft log raft/raft.db is damaged: its entry 900 is not what was written
`},
	} {
		t.Run(tt.fact, func(t *testing.T) {
			var out bytes.Buffer
			e := &cli.Env{Out: &out, Now: func() time.Time { return clock }, Getenv: func(string) string { return "" }}
			e.Flags.Output = output.FormatTable
			err := showPlan(e, &tt.outlook)
			if cli.ExitCode(err) != tt.exit {
				t.Errorf("exit %d (%v), want %d", cli.ExitCode(err), err, tt.exit)
			}
			if got := strings.ReplaceAll(out.String(), strings.Repeat("0", 12), "000000000000"); got != tt.out[1:] {
				t.Errorf("got\n%s\nwant\n%s", got, tt.out[1:])
			}
			out.Reset()
			e.Flags.Output = output.FormatJSON
			showPlan(e, &tt.outlook)
			known := map[string]int{"voter": 0, "voters": 0}
			for _, s := range tt.outlook.All {
				if s.Image != nil {
					known["voter"]++
				}
			}
			if tt.outlook.Voters > 0 {
				known["voters"] = 1
			}
			for field, want := range known { // unknown values must be omitted, not reported as false or 0
				if got := strings.Count(out.String(), `"`+field+`": `); got != want {
					t.Errorf("%d times %q, want %d\n%s", got, field, want, out.String())
				}
			}
			var doc planDocument
			assert.NoError(t, json.Unmarshal(out.Bytes(), &doc), out.String())
			assert.Equal(t, "recovery_plan", doc.Kind)
			if strings.Contains(out.String(), "null,") {
				assert.Contains(t, out.String(), `"last_command_at": null`, "no other field may be null")
			}
		})
	}
}

// If a directory lacks cluster.key, the plan must advise restoring the key, not
// creating a new cluster or recovering from an older directory.
func TestRecoveryPlanAdvisesRestoringTheClusterKey(t *testing.T) {
	sealed, old := survivor("n1", 4, 1044, 1044, 1005, 0), survivor("n3", 4, 1042, 1040, 1003, 0)
	sealed.Sealed = "there is no cluster.key"
	for _, o := range []recovery.Outlook{{All: []*recovery.Survivor{sealed}}, {All: []*recovery.Survivor{sealed, old}, Best: old, Voters: 3}} {
		var out, notes bytes.Buffer
		e := &cli.Env{Out: &out, Err: &notes, Flags: console.GlobalFlags{Output: output.FormatTable}}
		advice := ""
		if err := showPlan(e, &o); err != nil {
			advice = err.(*store.Error).Hint
		}
		if advice += notes.String(); !strings.Contains(advice, "restore cluster.key from your copy") || strings.Contains(advice, "create a new cluster") {
			t.Errorf("with %d directories got %q", len(o.All), advice)
		}
	}
}

func TestRecoveryPlanWarnsAboutAnUnfinishedJoin(t *testing.T) {
	member, newcomer := survivor("n1", 4, 900, 900, 800, time.Hour), survivor("n2", 2, 128, 0, 100, time.Hour)
	newcomer.Members = member.Members
	for _, s := range []*recovery.Survivor{member, newcomer} {
		var out, stderr bytes.Buffer
		env := &cli.Env{Out: &out, Err: &stderr}
		env.Flags.Output = output.FormatJSON
		err := showPlan(env, &recovery.Outlook{All: []*recovery.Survivor{s}, Best: s, Voters: 3})
		if warns := strings.Contains(stderr.String(), "never finished joining"); err != nil || warns != (s == newcomer) {
			t.Errorf("showPlan(%s) = %v, with stderr %q", s.Name, err, &stderr)
		}
	}
}

func TestRecoveryPlanFits80Columns(t *testing.T) {
	n1 := survivor("n1", 12, 104200, 104198, 100300, time.Hour)
	n1.Dir, n1.Name = "/var/lib/cpctl", "cpctl-1"
	show := func(format string) string {
		var out bytes.Buffer
		e := &cli.Env{Out: &out, OutTerminal: true, Columns: func() int { return 80 }, Now: func() time.Time { return clock }}
		e.Getenv = func(name string) string { return map[string]string{"NO_COLOR": "1"}[name] }
		e.Flags.Output = format
		assert.NoError(t, showPlan(e, &recovery.Outlook{All: []*recovery.Survivor{n1}, Best: n1, Voters: 3}))
		return out.String()
	}
	assert.Regexp(t, `^NODE +TERM +INDEX .* STATE +DIR\ncpctl-1 .* intact +/var/lib/cpctl\n\n`, show(output.FormatTable))
	assert.Contains(t, show(output.FormatWide), "SNAPSHOT")
}
