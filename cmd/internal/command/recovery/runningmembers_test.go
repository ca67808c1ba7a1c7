package recovery

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestRecoveryIsRefusedWhileAMemberIsRunning(t *testing.T) {
	s := survivor("n3", 4, 1042, 1040, 1003, 0)
	for _, name := range []string{"n1", "n2", "n3"} {
		s.Members = append(s.Members, cluster.Member{ID: "id-" + name, Name: name, Voter: true})
	}
	at := func(name string, generation uint64) recovery.Answer {
		return recovery.Answer{Name: name, NodeID: "id-" + name, Address: "10.0.0." + name[1:] + ":7700", Generation: generation}
	}
	for _, tt := range []struct {
		fact    string
		voters  int
		answers []recovery.Answer
		says    string
		hint    string
	}{
		{"one of three", 3, []recovery.Answer{at("n1", 1)}, "n1 at 10.0.0.1:7700 is running: the cluster is still available", "or skip the recovery and start the stopped node: cpctl node --data-dir /srv/n3"},
		{"the other two", 3, []recovery.Answer{at("n1", 1), at("n2", 1)}, "n1 at 10.0.0.1:7700, n2 at 10.0.0.2:7700 are running: the cluster is still available", "stop those nodes first"},
		{"a minority", 5, []recovery.Answer{at("n1", 1)}, "n1 at 10.0.0.1:7700 is running: the cluster cannot be recovered while any of its nodes is running", "stop that node first to recover without it"},
		{"a member that is newer than the directory", 5, []recovery.Answer{at("n9", 1)}, "the cluster is still available", "stop that node first"},
		{"the node of a copy", 3, []recovery.Answer{at("n3", 1)}, "n3 at 10.0.0.3:7700 is running", "/srv/n3 is a copy"},
		{"the next generation", 3, []recovery.Answer{at("n1", 2)}, "already recovered without these directories (it is now at generation 2)", "move the contents of its data directory aside"},
	} {
		err := checkNoneRunning(&recovery.Outlook{All: []*recovery.Survivor{s}, Best: s, Voters: tt.voters, Answers: tt.answers}, s)
		var e *store.Error
		assert.Equal(t, 8, cli.ExitCode(err), tt.fact)
		assert.ErrorContains(t, err, tt.says, tt.fact)
		if assert.ErrorAs(t, err, &e, tt.fact) {
			assert.Contains(t, e.Hint, tt.hint, tt.fact)
		}
	}
	if err := checkNoneRunning(&recovery.Outlook{All: []*recovery.Survivor{s}, Best: s, Voters: 3}, s); err != nil {
		t.Errorf("no member responds: %v", err)
	}
}
