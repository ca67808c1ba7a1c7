package wire

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/reason"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestReasonCrossesTheWire(t *testing.T) {
	for sent, want := range map[*store.Error]reason.Reason{
		store.Errorf(store.CodeUnavailable, "any wording%.0w", reason.DisksFull): reason.DisksFull,
		store.Errorf(store.CodeUnavailable, "the leader is busy"):                "",
	} {
		b, err := json.Marshal(StreamRefusal(sent))
		require.NoError(t, err)
		var reply StreamReply
		require.NoError(t, json.Unmarshal(b, &reply))
		assert.Equal(t, want, reason.Of(reply.Failure()), sent.Message)
		assert.EqualError(t, reply.Failure(), sent.Message)

		var enrolment EnrolReply
		require.NoError(t, json.Unmarshal(b, &enrolment))
		assert.Equal(t, want, reason.Of(enrolment.Failure()), "a join or login: %s", sent.Message)
	}
}
