package mirror

import (
	"context"
	"iter"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/mirrorwire"
)

// staggerDelay is how long a member may take before the mirror tries the next one too. The first attempt
// continues, because a shorter timeout would make a slow link unusable.
const staggerDelay = time.Second

// attempt is the result of a request to one member.
type attempt struct {
	address   string
	admission admission
	stream    *mirrorwire.Stream // the receiver of the attempt must close it; may be nil
	err       error
}

// stagger calls try for each address in turn, with a copy of q, and yields the results as they arrive. The
// next call starts when the previous one has ended or has taken staggerDelay. Ending the loop cancels the
// calls in progress.
func (q *request) stagger(ctx context.Context, addresses []string, try func(*request, context.Context, string) (*mirrorwire.Stream, error)) iter.Seq[attempt] {
	return func(yield func(attempt) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		results, abandoned := make(chan attempt), make(chan struct{})
		defer close(abandoned)

		for started, ended := 0, 0; ended < len(addresses); {
			var overdue <-chan time.Time
			if started < len(addresses) {
				own, address := *q, addresses[started]
				go func() {
					stream, err := try(&own, ctx, address)
					select {
					case results <- attempt{address, own.admission, stream, err}:
					case <-abandoned:
						if stream != nil {
							stream.Close()
						}
					}
				}()
				started, overdue = started+1, time.After(staggerDelay)
			}

			select {
			case <-overdue:
			case result := <-results:
				ended++
				if result.admission.grantID != "" {
					q.admission = result.admission
				}
				if !yield(result) {
					return
				}
			}
		}
	}
}
