package transport

import (
	"slices"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/peers"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestTimeoutsFollowTheMeasurements(t *testing.T) {
	const ms = time.Millisecond
	syncs := func(times ...time.Duration) func(*Transport) {
		return func(tr *Transport) {
			for _, took := range times {
				tr.NoteSync(took)
			}
		}
	}
	failPreVotes := func(n int) func(*Transport) {
		return func(tr *Transport) {
			for range n + 1 {
				tr.noteCampaign(tr.elections.campaignFor(preVote("n1", 1), 3))
			}
		}
	}
	slowDisk := syncs(200*ms, 200*ms)
	slowVote := func(tr *Transport) { tr.noteVote(time.Second) }
	voteRequest := func(tr *Transport) { tr.noteVoteRequest(1) }
	oldVoteRequest := func(tr *Transport) { tr.noteVoteRequest(0) }
	type events []func(*Transport)

	for _, tt := range []struct {
		name   string
		events events
		want   timeouts
	}{
		{"a fast disk", events{syncs(ms, ms), voteRequest}, timeouts{500 * ms, 500 * ms}},
		{"a slow disk", events{slowDisk}, timeouts{500 * ms, 2600 * ms}},
		{"one slow sync", events{syncs(ms, time.Minute)}, timeouts{500 * ms, 500 * ms}},
		{"a recovered disk", events{slowDisk, syncs(ms)}, timeouts{500 * ms, 500 * ms}},
		{"a stalled disk", events{syncs(time.Minute, time.Minute), voteRequest}, timeouts{maxTimeout, maxTimeout}},
		{"a slow voter", events{slowDisk, slowVote}, timeouts{500 * ms, 3600 * ms}},
		{"another candidate", events{slowDisk, voteRequest}, timeouts{1200 * ms, 2600 * ms}},
		{"a late vote request", events{slowDisk, oldVoteRequest}, timeouts{500 * ms, 2600 * ms}},
		{"a leader", events{slowDisk, slowVote, voteRequest, (*Transport).noteLeader}, timeouts{500 * ms, 2600 * ms}},
		{"busy voters", events{slowDisk, voteRequest, failPreVotes(maxAttempts - 1)}, timeouts{500 * ms, 2600 * ms}},
		{"no majority", events{slowDisk, failPreVotes(maxAttempts)}, timeouts{500 * ms, 500 * ms}},
	} {
		simnet.Run(t, func(t *testing.T) {
			p := newWirePeer(t, peers.NewCA(t), "n1")
			p.patient = 500 * ms
			p.start()
			for _, event := range tt.events {
				event(p.trans)
			}
			config := p.raft.ReloadableConfig()
			if got := (timeouts{config.HeartbeatTimeout, config.ElectionTimeout}); got != tt.want {
				t.Errorf("%s: the timeouts are %s and %s, want %s and %s", tt.name, got.heartbeat, got.election, tt.want.heartbeat, tt.want.election)
			}
		})
	}
}

func TestSlowVotersMissTheLeaderInOrder(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		all := foundThree(t, 0)
		leaderOf(t, all...)
		var got []int
		for _, p := range all {
			// A heartbeat can name the leader before the entry with the configuration arrives.
			poll.Until(t, peers.Patience, p.name+" knows the voters", func() bool { return len(p.trans.voters()) == len(all) })
			if fast := p.trans.silencePercent(); fast < minSilence || fast >= maxSilence {
				t.Errorf("%s with a fast disk: silencePercent() = %d", p.name, fast)
			}
			p.trans.NoteSync(time.Second)
			p.trans.NoteSync(time.Second)
			got = append(got, p.trans.silencePercent())
		}
		if want := []int{105, 132, 160}; !slices.Equal(got, want) {
			t.Errorf("with slow disks, the percentages are %v, want %v", got, want)
		}
	})
}
