package snapshot

import (
	"bytes"
	"fmt"
	"io"

	"github.com/cpctl/cpctl/pkg/store"
)

// pendingRecord is a request record that has been read but not yet loaded.
type pendingRecord struct {
	number int
	line   []byte
	record *store.Record
	err    error
}

func (p *pendingRecord) check() { p.record, p.err = store.ReadRecord(p.line) }

// readRequests reads the request table. Sequence numbers must increase and must be lower than the
// next sequence number in the archive's counters.
func (rd *reader) readRequests(body io.Reader) error {
	count := 0
	for line, err := range lines(body) {
		if err != nil {
			return err
		}
		if count == store.MaxRequests {
			return fmt.Errorf("more than %d records", store.MaxRequests)
		}
		if err := rd.records.add(&pendingRecord{number: count, line: bytes.Clone(line)}, len(line)); err != nil {
			return err
		}
		count++
	}

	return rd.records.finish()
}

// loadRecord loads a request record that has been decoded.
func (rd *reader) loadRecord(p *pendingRecord) error {
	if p.err != nil {
		return fmt.Errorf("record %d: %w", p.number, p.err)
	}

	c := rd.tx.Counters()
	switch r := p.record; {
	case r.Sequence < rd.nextSequence || r.Sequence >= c.Sequence:
		return fmt.Errorf("record %q: sequence number %d is out of order", r.ID, r.Sequence)
	case rd.tx.Request(r.ID) != nil:
		return fmt.Errorf("duplicate request %q", r.ID)
	case store.CheckRequestID(r.ID) != nil:
		return fmt.Errorf("invalid request ID %q", r.ID)
	case r.Time > c.Time:
		return fmt.Errorf("request %q has a timestamp after the archive's last command", r.ID)
	}

	rd.tx.LoadRecord(p.record)
	rd.nextSequence = p.record.Sequence + 1
	return nil
}
