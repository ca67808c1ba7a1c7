package gateserver

import (
	"bufio"
	"cmp"
	"errors"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/logbuffer"
	"github.com/cpctl/cpctl/pkg/gate"
)

const (
	// Lines are passed on in batches, because a system call for each would slow down requests. A batch ends
	// after flushDelay, or at batchSize bytes.
	flushDelay = 20 * time.Millisecond
	batchSize  = 64 << 10

	// maxText limits each text in a line, because callers choose the method and the path.
	maxText = 2048
)

// An AccessLog writes a line of JSON for each request. It never blocks, and drops lines if its reader stalls.
type AccessLog struct {
	out *logbuffer.Writer

	mu      sync.Mutex // guards the fields below
	started bool
	batch   []byte
	dropped int // lines that did not fit into the first batch
}

// NewAccessLog returns a log that holds back its lines until [AccessLog.Flush] is called.
func NewAccessLog(out *logbuffer.Writer) *AccessLog { return &AccessLog{out: out} }

// Flush writes the lines that are waiting. After its first call, the log flushes itself. The receiver may be nil.
func (l *AccessLog) Flush() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.started = true
	l.writeBatch()
}

// writeBatch needs the lock.
func (l *AccessLog) writeBatch() {
	l.out.Write(l.batch)
	l.batch = l.batch[:0]
}

// droppedLines returns the number of lines that were lost. The receiver may be nil.
func (l *AccessLog) droppedLines() int {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped + l.out.Dropped()
}

func (l *AccessLog) add(line []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.batch) >= batchSize {
		if !l.started {
			l.dropped++
			return
		}
		l.writeBatch()
	}
	if l.started && len(l.batch) == 0 {
		time.AfterFunc(flushDelay, l.Flush)
	}
	l.batch = append(l.batch, line...)
}

// serve calls a handler with a [*record] as its writer, and logs the request.
func (l *AccessLog) serve(w http.ResponseWriter, r *http.Request, next http.HandlerFunc) {
	rec := &record{ResponseWriter: w, log: l, request: r, start: time.Now()}
	aborted := true
	defer func() {
		if aborted {
			rec.reason = cmp.Or(rec.reason, "the response was cut off")
		} else {
			rec.status = cmp.Or(rec.status, http.StatusOK)
		}
		if rec.isSubrequest {
			rec.write("subrequest")
		} else {
			rec.write("request")
		}
	}()
	next(rec, r)
	aborted = false
}

// A record collects what is logged about a request. Handlers add to it with the functions named note*, which do
// nothing if there is no log.
type record struct {
	http.ResponseWriter
	log     *AccessLog
	request *http.Request
	start   time.Time

	isSubrequest     bool
	resource, reason string
	token            *gate.Token // nil unless its signature is valid
	status           int         // zero until the response begins
}

func noteSubrequest(w http.ResponseWriter) {
	if rec, ok := w.(*record); ok {
		rec.isSubrequest = true
	}
}

func noteAPI(w http.ResponseWriter, a *api) {
	if rec, ok := w.(*record); ok {
		rec.resource = a.Resource
	}
}

func noteReason(w http.ResponseWriter, reason string) {
	if rec, ok := w.(*record); ok {
		rec.reason = reason
	}
}

// noteVerdict records the result of checking the token.
func noteVerdict(w http.ResponseWriter, admitted *gate.Token, err error) {
	rec, ok := w.(*record)
	if !ok {
		return
	}
	if rec.token = admitted; err != nil {
		rec.reason = err.Error()
	}
	if refusal, ok := errors.AsType[*gate.TokenError](err); ok {
		rec.token = refusal.Token
	}
}

// Unwrap lets an [http.ResponseController] flush the response and set deadlines.
func (rec *record) Unwrap() http.ResponseWriter { return rec.ResponseWriter }

func (rec *record) WriteHeader(status int) {
	if status >= http.StatusOK && rec.status == 0 { // an informational response is followed by another
		if rec.status = status; isEventStream(status, rec.Header()) {
			rec.write("stream")
		}
	}
	rec.ResponseWriter.WriteHeader(status)
}

// Hijack is called when the API has accepted a WebSocket.
func (rec *record) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(rec.ResponseWriter).Hijack()
	if err == nil {
		rec.status = http.StatusSwitchingProtocols
		rec.write("stream")
	}
	return conn, buffered, err
}

// write logs a line without the empty fields. Its time is that of the request's arrival, so the two lines of a
// stream have the same.
func (rec *record) write(event string) {
	b := append(make([]byte, 0, 512), `{"time":"`...)
	b = append(rec.start.UTC().AppendFormat(b, "2006-01-02T15:04:05.000000Z"), '"')
	b = appendText(b, "event", event)
	b = appendText(b, "resource", rec.resource)
	if t := rec.token; t != nil {
		b = appendText(b, "subject", t.Subject)
		b = appendText(b, "client", t.ClientID)
		if t.EarlierClients != "" {
			b = append(b, `,"earlier_clients":[`...)
			for client := range strings.FieldsSeq(t.EarlierClients) {
				b = append(jsontree.AppendPrintable(b, client, maxText), ',')
			}
			b[len(b)-1] = ']'
		}
		b = appendText(b, "token_id", t.ID)
	}
	if r := rec.request; !rec.isSubrequest { // a subrequest's would describe the proxy, or come from headers
		address, _, _ := net.SplitHostPort(r.RemoteAddr)
		b = appendText(b, "address", address)
		b = appendText(b, "forwarded_for", lastForwardedFor(r))
		b = appendText(b, "method", r.Method)
		b = appendText(b, "path", r.URL.EscapedPath())
	}
	if rec.status != 0 {
		b = strconv.AppendInt(append(b, `,"status":`...), int64(rec.status), 10)
	}
	if event == "request" {
		milliseconds := float64(time.Since(rec.start).Microseconds()) / 1000
		b = strconv.AppendFloat(append(b, `,"duration_ms":`...), milliseconds, 'f', -1, 64)
	}
	b = appendText(b, "reason", rec.reason)
	rec.log.add(append(b, "}\n"...))
}

// lastForwardedFor returns the address that the nearest proxy has reported. Earlier ones come from the caller.
func lastForwardedFor(r *http.Request) string {
	list := strings.Join(r.Header["X-Forwarded-For"], ",")
	return strings.TrimSpace(list[strings.LastIndexByte(list, ',')+1:])
}

func appendText(b []byte, name, value string) []byte {
	if value == "" {
		return b
	}
	b = append(append(append(b, `,"`...), name...), `":`...)
	return jsontree.AppendPrintable(b, value, maxText)
}
