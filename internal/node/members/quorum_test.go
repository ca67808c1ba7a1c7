package members

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestQuorumMessageShowsTheVoterCounts(t *testing.T) {
	for _, tt := range []struct {
		q     quorum
		says  string
		holds bool
		lose  int
	}{
		{quorum{without: "n3", voters: 3, answering: []string{"n1"}, silent: []string{"n2"}},
			`there are 3 voters; without node "n3" there would be 2, of which 1 responds (n1) and 1 does not (n2), and 2 are needed for a quorum`, false, 0},
		{quorum{without: "n2", voters: 2, answering: []string{"n1"}},
			`there are 2 voters; without node "n2" there would be 1, of which 1 responds (n1), and 1 is needed for a quorum`, true, 0},
		{quorum{without: "n4", voters: 4, answering: []string{"n1", "n2", "n3"}},
			`there are 4 voters; without node "n4" there would be 3, of which 3 respond (n1, n2, n3), and 2 are needed for a quorum`, true, 1},
		{quorum{without: "n1", voters: 5, silent: []string{"n2", "n3", "n4", "n5"}},
			`there are 5 voters; without node "n1" there would be 4, of which 0 respond and 4 do not (n2, n3, n4, n5), and 3 are needed for a quorum`, false, 0},
		{quorum{without: "n2", voters: 3, helps: true, answering: []string{"n1"}, full: []string{"n3"}, storing: 1},
			`there are 3 voters; without node "n2" there would be 2, of which 1 responds (n1), 1 has too little disk space (n3), and 2 are needed for a quorum`, false, 0},
		{quorum{without: "n2", voters: 3, answering: []string{"n1"}, full: []string{"n3"}, storing: 1},
			`there are 3 voters; without node "n2" there would be 2, of which 1 responds (n1), 1 has too little disk space (n3), and 2 are needed for a quorum`, true, 0},
		{quorum{without: "n2", voters: 3, answering: []string{"n1"}, full: []string{"n3"}},
			`there are 3 voters; without node "n2" there would be 2, of which 1 responds (n1), 1 has too little disk space (n3), and 2 are needed for a quorum`, false, 0},
	} {
		assert.Equal(t, tt.says, tt.q.String())
		assert.Equal(t, tt.holds, tt.q.holds(), "holds, if %s", tt.says)
		assert.Equal(t, tt.lose, tt.q.canLose(), "canLose, if %s", tt.says)
	}
}
