package leadership

import "testing"

// Waiting reads share one leadership confirmation. A read joins only a round that
// starts after it arrived, because an earlier quorum proves nothing for it.
func TestWaitingReadsShareOneLeadershipCheck(t *testing.T) {
	var c Rounds
	begun, answer := make(chan uint64), make(chan struct{})
	number := uint64(0)
	confirm := func() (uint64, error) {
		number++ // rounds never overlap, so this needs no lock
		begun <- number
		<-answer
		return number, nil
	}
	first := c.Next(confirm)
	if <-begun != 1 {
		t.Fatal("not the first round")
	}
	second := c.Next(confirm)
	for range 100 { // these reads arrive while the first round is in progress
		if r := c.Next(confirm); r != second {
			t.Fatal("a read that waits has a round of its own")
		}
	}
	answer <- struct{}{}
	if <-first.done; first.index != 1 || second == first {
		t.Fatalf("the first read got round %d; those after it share it: %v", first.index, second == first)
	}
	if <-begun != 2 {
		t.Fatal("not the second round")
	}
	third := c.Next(confirm)
	answer <- struct{}{}
	<-second.done
	<-begun
	answer <- struct{}{}
	if <-third.done; second.index != 2 || third.index != 3 {
		t.Errorf("rounds %d and %d, want 2 and 3", second.index, third.index)
	}
}
