package members

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/cluster"
)

func TestMissedPollEndsWithAResponseOrWhenThePollsStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable(time.Minute)
		assert.False(t, table.MissedPoll("n2"), "before the first poll")
		table.NoteMissedPoll("n2")
		assert.True(t, table.MissedPoll("n2"), "for a member that has never responded")

		time.Sleep(time.Second)
		table.Note(State{Progress: cluster.Progress{ID: "n2"}}, 0)
		assert.False(t, table.MissedPoll("n2"), "after a response")

		time.Sleep(time.Second)
		table.NoteMissedPoll("n2")
		assert.True(t, table.MissedPoll("n2"), "after another missed poll")

		// A non-voter polls other non-voters only occasionally.
		time.Sleep(LostAfter)
		assert.False(t, table.MissedPoll("n2"), "long after the last poll")
	})
}
