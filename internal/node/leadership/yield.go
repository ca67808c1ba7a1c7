package leadership

import "time"

// ClockSkew is the status code of a node whose clock differs too much from the cluster time.
const ClockSkew = "clock_skew"

// clockPause is the minimum time between two transfers that are caused by clock skew.
const clockPause = 10 * time.Second

// Yield transfers leadership if this node is unfit to lead and another voter is fit. The leader
// calls it periodically, passing the same [Backoff] each time.
func (h *Handover) Yield(backoff *Backoff) {
	reason := h.reasonToYield()
	if reason == "" {
		*backoff = Backoff{}
		return
	}
	if reason == ClockSkew {
		h.Peers.AskAll()
		if h.Unfit() != ClockSkew { // fresh readings show no skew, for example if all clocks were changed at once
			return
		}
	}
	if time.Now().Before(backoff.next) {
		return
	}

	failed := false
	for _, to := range h.successors() {
		if to.unfit != "" {
			return
		}
		// Skip a voter whose clock is also off. It might detect skew too and transfer leadership back.
		if reason == ClockSkew && to.clockOffset.Abs() > h.MaxSkew/2 {
			continue
		}

		h.Log.Warn("this node cannot remain the leader; transferring leadership", "to", to.Name, "reason", reason)
		err := h.HandTo(to.Member)
		if err == nil {
			if reason == ClockSkew {
				now := time.Now()
				h.clockYielded.Store(&now)
			}
			return
		}

		failed = true
		h.Log.Warn("failed to transfer leadership", "to", to.Name, "error", err)
	}

	if failed { // back off, because each attempt blocks writes
		backoff.wait(time.Now())
		h.Log.Warn("no voter took over leadership", "again_in", backoff.pause)
	}
}

// reasonToYield returns the reason why this node should not lead, or "". After a transfer that was
// caused by clock skew, it ignores clock skew until clockPause has passed.
func (h *Handover) reasonToYield() string {
	reason := h.Unfit()
	last := h.clockYielded.Load()
	if reason == ClockSkew && last != nil && time.Since(*last) <= clockPause {
		return ""
	}
	return reason
}

// Backoff delays the next attempt after a failed transfer, because each attempt blocks writes.
type Backoff struct {
	next  time.Time // when the next attempt may begin
	pause time.Duration
}

const (
	firstYieldPause = time.Second
	maxYieldPause   = time.Minute
)

// wait doubles the backoff delay and starts it at now.
func (b *Backoff) wait(now time.Time) {
	b.pause = min(max(2*b.pause, firstYieldPause), maxYieldPause)
	b.next = now.Add(b.pause)
}
