package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// Calls are what requests ask the cluster for, in the name of their caller.
type Calls = interface {
	Get(context.Context, cluster.GetRequest) (*cluster.GetAnswer, error)
	List(context.Context, cluster.ListRequest) (*cluster.ListAnswer, error)
	State(context.Context, cluster.StateRequest) (iter.Seq2[cluster.StateItem, error], cluster.ReadInfo, error)
	History(context.Context, cluster.HistoryRequest) (*cluster.HistoryAnswer, error)
	Apply(context.Context, []plan.Wanted, cluster.ApplyRequest) (*cluster.Applied, error)
	CheckSecret(context.Context, cluster.SecretRequest) (*cluster.SecretAnswer, error)
}

// route is what a path answers.
type route struct {
	pattern string // as http.ServeMux has it
	id      string // of the operation, for those who generate a client
	summary string
	serve   func(Calls, *request) (any, error) // returns the answer
	query   []parameter
	takes   string // schema of the body; "" if there is none
	answers string // schema of the answer
}

// stream is an answer that is written while it comes to be. What could be refused is decided before.
type stream func(http.ResponseWriter)

// New returns the handler for the requests of a caller. If there is a refusal, that is the answer to each of them.
func New(calls Calls, refusal error) http.Handler {
	refuse := func(w http.ResponseWriter, _ *http.Request) { writeError(w, refusal) }
	if refusal != nil {
		return http.HandlerFunc(refuse)
	}

	mux := http.NewServeMux()
	for _, r := range routes {
		mux.HandleFunc(r.pattern, func(w http.ResponseWriter, req *http.Request) {
			q, err := readQuery(req.URL.RawQuery, r.query)
			if err != nil {
				writeError(w, err)
				return
			}
			answer, err := r.serve(calls, &request{Request: req, query: q, answer: w.Header()})
			if err != nil {
				writeError(w, err)
				return
			}
			if stream, is := answer.(stream); is {
				stream(w)
				return
			}
			write(w, answer)
		})
		method, path, _ := strings.Cut(r.pattern, " ")
		mux.HandleFunc(path, func(w http.ResponseWriter, req *http.Request) { refuseMethod(w, req, method) })
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, req *http.Request) {
		writeError(w, store.Errorf(store.CodeNotFound, "there is no %s %s", req.Method, req.URL.Path))
	})
	return notForBrowsers(mux)
}

// notForBrowsers refuses requests that a page has made: it could use the certificate of the operator who looks at it. Browsers
// send Origin with whatever changes something, and Sec-Fetch-Site with the rest.
func notForBrowsers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
			writeError(w, store.Errorf(store.CodeDenied, "this is for programs, and not for pages in a browser"))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// refuseMethod answers a request with a method that its path does not know. Programs take a 404 for a deleted object.
func refuseMethod(w http.ResponseWriter, r *http.Request, allowed string) {
	w.Header().Set("Allow", allowed)
	err := cli.Usagef("%s takes %s, and not %s", r.URL.Path, allowed, r.Method).
		WithHint("POST /v1/apply changes tenants, clients and scopes, and with ?prune=true it deletes them")
	writeBytes(w, http.StatusMethodNotAllowed, cli.ErrorJSON(err))
}

// statuses has the HTTP status for each class of error. It is 500 for the others.
var statuses = map[store.Code]int{
	cli.CodeUsage:           http.StatusBadRequest,
	store.CodeInvalid:       http.StatusBadRequest,
	store.CodeDenied:        http.StatusForbidden,
	store.CodeNotFound:      http.StatusNotFound,
	store.CodeExists:        http.StatusConflict,
	store.CodeConflict:      http.StatusConflict,
	store.CodeRequestReused: http.StatusConflict,
	store.CodeRefused:       http.StatusConflict,
	store.CodeUnavailable:   http.StatusServiceUnavailable,
	store.CodeUnknown:       http.StatusGatewayTimeout,
}

// writeError answers with an error as commands print it.
func writeError(w http.ResponseWriter, err error) {
	status := cmp.Or(statuses[cli.CodeOf(err)], http.StatusInternalServerError) // the leader may know more classes
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		status = http.StatusRequestEntityTooLarge
		err = store.Errorf(store.CodeInvalid, "a request has at most %s", output.Size(large.Limit))
	case status == http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "1")
	}
	writeBytes(w, status, []byte(inRequests.Replace(string(cli.ErrorJSON(err)))))
}

// inRequests says what an error says of flags in the words of a request.
var inRequests = strings.NewReplacer(
	errtext.SecretAdvice, "write it into the manifest",
	manifest.TenantAdvice, "write it into the manifest",
	errtext.MaxDeletesFlag, "max_deletes=",
	errtext.TakeOverFlag, "take_over=true",
)

// refused returns why an apply would be refused, in the words of a request.
func refused(e *store.Error) *store.Error {
	if e == nil {
		return nil
	}
	said := *e
	said.Message, said.Hint = inRequests.Replace(e.Message), inRequests.Replace(e.Hint)
	said.Fields = slices.Clone(e.Fields)
	for i := range said.Fields {
		said.Fields[i].Message = inRequests.Replace(said.Fields[i].Message)
	}
	return &said
}

// write answers with a document.
func write(w http.ResponseWriter, doc any) {
	b, err := output.JSON(doc)
	if err != nil {
		writeError(w, fmt.Errorf("encode the answer: %w", err))
		return
	}
	writeBytes(w, http.StatusOK, b)
}

func writeBytes(w http.ResponseWriter, status int, b []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(b) // the caller may be gone
}
