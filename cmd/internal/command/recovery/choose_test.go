package recovery

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/node/recovery"
)

func TestRecoveryChoosesADataDirectory(t *testing.T) {
	n2, n3 := survivor("n2", 4, 1040, 1038, 1001, 0), survivor("n3", 4, 1042, 1040, 1003, 0)
	twin := survivor("n3", 4, 1000, 1000, 900, 0)
	broken := survivor("n1", 0, 0, 1060, 0, 0)
	broken.Image, broken.Faults = nil, []string{"it is damaged"}
	begun := survivor("n3", 0, 0, 0, 0, 0)
	begun.Image, begun.Begun = nil, 2
	gone, other := removed("n1"), survivor("n2", 4, 1042, 1040, 1004, 0)
	differ := [][2]*recovery.Survivor{{n3, other}}
	sealed := survivor("n1", 4, 1044, 1044, 1005, 0)
	sealed.Sealed = "there is no cluster.key"
	costs := []recovery.Loss{{Of: broken, From: 1043, To: 1060, Acknowledged: true}}
	for _, tt := range []struct {
		fact    string
		outlook recovery.Outlook
		name    string
		want    *recovery.Survivor
		exit    int
		says    string
	}{
		{"the best", recovery.Outlook{All: []*recovery.Survivor{n2, n3}, Best: n3, Voters: 5}, "", n3, 0, ""},
		{"the one that is named", recovery.Outlook{All: []*recovery.Survivor{n2, n3}, Best: n3, Voters: 5}, "n2", n2, 0, ""},
		{"none while a majority is here", recovery.Outlook{All: []*recovery.Survivor{n2, n3}, Best: n3, Voters: 3, Majority: true}, "", nil, 8, "a majority of the 3 voters are available"},
		{"none while the only voter's directory is available", recovery.Outlook{All: []*recovery.Survivor{n3}, Best: n3, Voters: 1, Majority: true}, "", nil, 8, "the only voter's directory is available"},
		{"the one that is named, with a majority", recovery.Outlook{All: []*recovery.Survivor{n2, n3}, Best: n3, Voters: 3, Majority: true}, "n3", n3, 0, ""},
		{"none if it costs what was acknowledged", recovery.Outlook{All: []*recovery.Survivor{broken, n3}, Best: n3, Voters: 5, Lost: costs}, "", nil, 8, "would be lost"},
		{"the one that is named, whatever it costs", recovery.Outlook{All: []*recovery.Survivor{broken, n3}, Best: n3, Voters: 5, Lost: costs}, "n3", n3, 0, ""},
		{"none that is damaged", recovery.Outlook{All: []*recovery.Survivor{broken, n3}, Best: n3, Voters: 5}, "n1", nil, 11, "it is damaged"},
		{"none if all are", recovery.Outlook{All: []*recovery.Survivor{broken}}, "", nil, 11, "all of these directories are damaged"},
		{"none that lacks its key", recovery.Outlook{All: []*recovery.Survivor{sealed}}, "", nil, 11, "cannot decrypt the data of node \"n1\": there is no cluster.key"},
		{"none that is not there", recovery.Outlook{All: []*recovery.Survivor{n2, n3}, Best: n3}, "n9", nil, 2, `none of the directories belongs to node "n9"`},
		{"neither of two copies", recovery.Outlook{All: []*recovery.Survivor{n3, twin}, Best: n3}, "n3", nil, 2, "two directories belong to node"},
		{"none that was removed", recovery.Outlook{All: []*recovery.Survivor{gone, n3}, Best: n3, Voters: 5}, "n1", nil, 8, "it was removed from the cluster: by ana"},
		{"none if all were", recovery.Outlook{All: []*recovery.Survivor{gone}}, "", nil, 8, "it was removed from the cluster: by ana"},
		{"none of two that differ", recovery.Outlook{All: []*recovery.Survivor{n3, other}, Best: n3, Voters: 5, Differ: differ}, "", nil, 8, "but have different state digests"},
		{"the one that is named of two that differ", recovery.Outlook{All: []*recovery.Survivor{n3, other}, Best: n3, Voters: 5, Differ: differ}, "n2", other, 0, ""},
		{"what was begun", recovery.Outlook{All: []*recovery.Survivor{n2, begun}, Best: begun}, "", begun, 0, ""},
		{"no other than what was begun", recovery.Outlook{All: []*recovery.Survivor{n2, begun}, Best: begun}, "n2", nil, 8, "finish it first"},
	} {
		got, err := choose(&tt.outlook, tt.name)
		assert.Same(t, tt.want, got, tt.fact)
		assert.Equal(t, tt.exit, cli.ExitCode(err), "%s: %v", tt.fact, err)
		if err != nil {
			assert.ErrorContains(t, err, tt.says, tt.fact)
		}
	}
}

// A user who selects a directory other than the best one sees what will be lost before
// confirming.
func TestRecoveryListsLossesBeforeConfirmation(t *testing.T) {
	n2, n3 := survivor("n2", 4, 1040, 1038, 1001, 0), survivor("n3", 4, 1042, 1040, 1003, 0)
	o := &recovery.Outlook{All: []*recovery.Survivor{n2, n3}, Best: n3, Chosen: n2, Lost: []recovery.Loss{{Of: n3, From: 1041, To: 1042}}}
	var asked bytes.Buffer
	e := &cli.Env{In: strings.NewReader("no\n"), Out: &asked, Err: &asked, InTerminal: true, ErrTerminal: true}
	if err := recoverFrom(t.Context(), e, o, n2, false); cli.ExitCode(err) != 2 {
		t.Errorf("exit %d: %v", cli.ExitCode(err), err)
	}
	want := `all other members will be removed: stop them first, and never restart them with their old data
lost: log entries 1041 to 1042 on n3: it is not known whether they were acknowledged
lost: changes that only n3 has: it is at revision 1003, and n2 is at 1001
make n2 (/srv/n2) the only member of its cluster? type n2 to confirm: `
	if asked.String() != want {
		t.Errorf("got\n%s\nwant\n%s", asked.String(), want)
	}
}
