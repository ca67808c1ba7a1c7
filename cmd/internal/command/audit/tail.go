package audit

import (
	"context"
	"math"
	"slices"
	"sync"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
)

// This file reads only the end of each log for --limit. It needs nothing but cursors, so it works with
// nodes of every version.

const (
	growth = 4 // factor by which a range that was too short is extended

	// formerRecords is the minimum number of records to keep from a former member's log whose length is
	// unknown. Such a log must be read from the start, so keeping more records avoids reading it again.
	formerRecords = 4096
)

// logEnd is the end of a member's log, as one page.
type logEnd struct {
	page
	count     int  // number of records requested
	truncated bool // the log may have earlier matching records
}

// fetchNewest returns one page for each log. Merging them gives the same newest limit records as
// merging the whole logs.
func (t *memberLogs) fetchNewest(ctx context.Context, limit int) []page {
	ends := make([]logEnd, len(t.logs))
	var wg sync.WaitGroup
	for i, one := range t.logs {
		wg.Go(func() { ends[i] = t.fetchEnd(ctx, one, limit) })
	}
	wg.Wait()

	for extended := true; extended; wg.Wait() {
		extended = false
		merged := mergeEnds(ctx, ends)
		for i, end := range ends {
			if end.truncated && (len(merged) < limit || !end.covers(merged[len(merged)-limit:])) {
				extended = true
				wg.Go(func() { ends[i] = t.fetchEnd(ctx, end.of, end.count*growth) })
			}
		}
	}

	pages := make([]page, len(ends))
	for i, end := range ends {
		pages[i] = end.page
	}
	return pages
}

// fetchEnd returns the last count matching records of a log.
func (t *memberLogs) fetchEnd(ctx context.Context, one *memberLog, count int) logEnd {
	last := one.copyEnd
	if one.holder == "" {
		r, err := t.request(ctx, cluster.AuditRequest{Node: one.node.ID, End: true})
		if err != nil || r.Silent != "" {
			return logEnd{page: page{one, r, err}}
		}
		last = r.Next.Seq
	} else if last == 0 {
		return t.fetchAfter(ctx, one, 0, max(count, formerRecords))
	}

	for span := uint64(count); ; span *= growth {
		end := t.fetchAfter(ctx, one, last-min(span, last), count)
		if !end.truncated || len(end.reply.Lines) == count {
			return end
		}
	}
}

// fetchAfter returns the last count matching records of those that follow a sequence number.
func (t *memberLogs) fetchAfter(ctx context.Context, one *memberLog, seq uint64, count int) logEnd {
	all := new(cluster.AuditAnswer)
	end := logEnd{page: page{of: one, reply: all}, count: count, truncated: seq > 0}
	position := *one
	position.cursor = audit.Cursor{Seq: seq}
	for {
		p := t.fetchPage(ctx, &position, cluster.AuditRequest{})
		if !p.answered() {
			return logEnd{page: page{one, p.reply, p.err}}
		}

		all.Lines = append(all.Lines, p.reply.Lines...)
		all.Damaged += p.reply.Damaged
		all.Next, position.cursor = p.reply.Next, p.reply.Next
		if extra := len(all.Lines) - count; extra > 0 {
			all.Lines, end.truncated = all.Lines[extra:], true
		}
		if !p.reply.More {
			return end
		}
	}
}

// mergeEnds returns the records in the order in which they would be shown, without duplicates.
func mergeEnds(ctx context.Context, ends []logEnd) (merged []string) {
	trial := &memberLogs{printed: map[string]bool{}}
	for _, end := range ends {
		if end.err == nil {
			one := &memberLog{lines: end.reply.Lines}
			one.setNextTime()
			trial.logs = append(trial.logs, one)
		}
	}
	_ = trial.showMerged(ctx, func(line string) error { // fails only if ctx is done, which the caller notices later
		merged = append(merged, line)
		return nil
	})
	return merged
}

// covers reports whether the earlier records of a truncated log cannot change the newest records.
// They could be among them, or include an earlier copy of a change, which would be shown instead.
func (e logEnd) covers(newest []string) bool {
	if decode(e.reply.Lines[0]).Time.After(decode(newest[0]).Time) {
		return false
	}

	keys := map[string]bool{}
	oldest := uint64(math.MaxUint64) // a node logs changes in the order of their revisions
	for _, line := range e.reply.Lines {
		if isChange(line) {
			l := decode(line)
			keys[changeKey(l)] = true
			oldest = min(oldest, l.Revision)
		}
	}
	return !slices.ContainsFunc(newest, func(line string) bool {
		if !isChange(line) {
			return false
		}
		l := decode(line)
		return l.Revision <= oldest && !keys[changeKey(l)]
	})
}
