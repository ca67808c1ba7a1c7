package limit

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestQueueBacklogOfOneGroupDoesNotStarveOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &Queue{Size: 1, Share: 1}
		served := make(chan string, 4)
		for _, group := range []string{"acme", "acme", "acme", "globex"} {
			go func() {
				leave, _ := q.Enter(t.Context(), group)
				served <- group
				time.Sleep(time.Second)
				leave()
			}()
			synctest.Wait()
		}
		for _, group := range []string{"acme", "initech"} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if _, err := q.Enter(ctx, group); err == nil {
				t.Errorf("%s entered a full queue", group)
			}
			cancel()
		}

		got := []string{<-served, <-served, <-served, <-served}
		if want := []string{"acme", "globex", "acme", "acme"}; !slices.Equal(got, want) {
			t.Errorf("served %q, want %q", got, want)
		}
		time.Sleep(2 * time.Second)
		synctest.Wait() // unlike a sleep, this orders the tasks before the reads below
		if len(q.groups) != 0 || len(q.slots) != 0 {
			t.Errorf("%d groups and %d slots remain", len(q.groups), len(q.slots))
		}
	})
}
