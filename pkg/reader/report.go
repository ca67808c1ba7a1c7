package reader

import (
	"bufio"
	"encoding/json"
	"net"
	"path/filepath"
	"sync"
	"time"
)

const (
	// usageSocket is the name of the socket next to data/ that receives reports.
	usageSocket = "data.usage"

	// After each batch, a Reporter pauses for pausePerReport times its size, so that a busy server
	// combines more uses instead of causing more work.
	pausePerReport = time.Millisecond
	minReportPause = time.Second
	maxReportPause = time.Minute

	reportTimeout = 20 * time.Second

	// While the node or mirror is unavailable, a Reporter keeps at most maxReports for maxReportAge.
	maxReports   = 250_000
	maxReportAge = time.Hour
)

// Reporter tells the node or mirror which clients and secrets are in use, so that operators can see
// when a secret is safe to revoke. Reporting is best effort: it never blocks or fails a request, and
// reports that cannot be delivered for an hour are dropped.
//
// A Reporter sends its reports from a timer's goroutine. It does not need to be closed.
type Reporter struct {
	path string

	sending sync.Mutex // serializes Flush; taken before mu

	mu        sync.Mutex
	pending   map[usedClient]time.Time
	scheduled bool // a timer is running
	pause     time.Duration
}

// usedClient is a line of the socket's protocol, without the time.
type usedClient struct {
	Tenant   string `json:"tenant"`
	ClientID string `json:"client_id"`
	UID      string `json:"uid"`
	SecretID string `json:"secret_id,omitempty"`
}

// NewReporter returns a reporter for the node or mirror that publishes files.
func NewReporter(files *Reader) *Reporter {
	return &Reporter{
		path:    filepath.Join(files.parent, usageSocket),
		pending: map[usedClient]time.Time{},
		pause:   minReportPause,
	}
}

// Used records that a client has just authenticated. secret is the result of [Client.MatchSecret], or
// nil for a public client and for other authentication methods. Used does no I/O.
func (r *Reporter) Used(c *Client, secret *Secret) {
	if c.UID == "" { // the client is not from the published files
		return
	}
	used := usedClient{Tenant: c.Tenant, ClientID: c.ClientID, UID: c.UID}
	if secret != nil {
		used.SecretID = secret.ID
	}
	r.add(used, time.Now())
}

func (r *Reporter) add(used usedClient, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, known := r.pending[used]
	full := !known && len(r.pending) >= maxReports
	if full || at.Before(last) {
		return
	}
	r.pending[used] = at
	if !r.scheduled {
		r.scheduled = true
		time.AfterFunc(r.pause, r.flushScheduled)
	}
}

func (r *Reporter) flushScheduled() {
	_ = r.Flush() // the reports stay pending after an error

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.scheduled = len(r.pending) > 0; r.scheduled {
		time.AfterFunc(r.pause, r.flushScheduled)
	}
}

// Flush sends the pending reports and waits until they are received, for up to 20 seconds. A server
// can call it before it exits, or to find out why its reports do not arrive.
func (r *Reporter) Flush() error {
	r.sending.Lock()
	defer r.sending.Unlock()

	r.mu.Lock()
	batch := r.pending
	r.pending = map[usedClient]time.Time{}
	r.pause = min(max(time.Duration(len(batch))*pausePerReport, minReportPause), maxReportPause)
	r.mu.Unlock()
	if len(batch) == 0 {
		return nil
	}

	err := r.send(batch)
	if err != nil {
		for used, at := range batch {
			if time.Since(at) < maxReportAge {
				r.add(used, at)
			}
		}
	}
	return err
}

func (r *Reporter) send(batch map[usedClient]time.Time) error {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: r.path, Net: "unix"})
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(reportTimeout))

	w := bufio.NewWriterSize(conn, 32<<10)
	encoder := json.NewEncoder(w)
	for used, at := range batch {
		line := struct {
			usedClient
			Time time.Time `json:"time"`
		}{used, at}
		if err := encoder.Encode(&line); err != nil {
			return err
		}
	}
	if err := w.Flush(); err != nil {
		return err
	}
	if err := conn.CloseWrite(); err != nil {
		return err
	}
	_, err = bufio.NewReader(conn).ReadSlice('\n') // the summary confirms the receipt
	return err
}
