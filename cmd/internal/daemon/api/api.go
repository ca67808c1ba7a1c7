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

// Calls is the set of cluster operations that handlers perform on behalf of the caller.
type Calls = interface {
	Get(context.Context, cluster.GetRequest) (*cluster.GetAnswer, error)
	List(context.Context, cluster.ListRequest) (*cluster.ListAnswer, error)
	State(context.Context, cluster.StateRequest) (iter.Seq2[cluster.StateItem, error], cluster.ReadInfo, error)
	History(context.Context, cluster.HistoryRequest) (*cluster.HistoryAnswer, error)
	Apply(context.Context, []plan.Wanted, cluster.ApplyRequest) (*cluster.Applied, error)
	CheckSecret(context.Context, cluster.SecretRequest) (*cluster.SecretAnswer, error)
}

// route describes one endpoint of the API.
type route struct {
	pattern        string // in the syntax of [http.ServeMux]
	id             string // OpenAPI operationId
	summary        string
	serve          func(Calls, *request) (any, error) // returns the response body, or a stream
	query          []parameter
	requestSchema  string // name of the request body's schema; empty if there is no body
	responseSchema string // name of the response body's schema
}

// stream writes a response incrementally. A handler must do all validation before returning a stream,
// because an error status cannot be sent once the stream has started.
type stream func(http.ResponseWriter)

// New returns the handler for one caller's requests. If refusal is not nil, the handler responds to
// every request with that error.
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
			answer, err := r.serve(calls, &request{Request: req, query: q, responseHeader: w.Header()})
			if err != nil {
				writeError(w, err)
				return
			}
			if stream, ok := answer.(stream); ok {
				stream(w)
				return
			}
			write(w, answer)
		})
		method, path, _ := strings.Cut(r.pattern, " ")
		mux.HandleFunc(path, func(w http.ResponseWriter, req *http.Request) { refuseMethod(w, req, method) })
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, req *http.Request) {
		writeError(w, store.Errorf(store.CodeNotFound, "no route for %s %s", req.Method, req.URL.Path))
	})
	return rejectBrowsers(mux)
}

// rejectBrowsers rejects requests from web pages, which could otherwise use the client certificate of
// an operator who visits them. Browsers send Origin with state-changing requests, and Sec-Fetch-Site
// with the others.
func rejectBrowsers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
			writeError(w, store.Errorf(store.CodeDenied, "this API does not accept requests from web browsers"))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// refuseMethod responds with status 405. A 404 would make clients assume that the object was deleted.
func refuseMethod(w http.ResponseWriter, r *http.Request, allowed string) {
	w.Header().Set("Allow", allowed)
	err := cli.Usagef("%s accepts only %s, not %s", r.URL.Path, allowed, r.Method).
		WithHint("use POST /v1/apply to change tenants, clients and scopes; add ?prune=true to delete them")
	writeBytes(w, http.StatusMethodNotAllowed, cli.ErrorJSON(err))
}

// statuses maps error codes to HTTP status codes. All other errors map to 500.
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

// writeError responds with err in the JSON format that commands use.
func writeError(w http.ResponseWriter, err error) {
	status := cmp.Or(statuses[cli.CodeOf(err)], http.StatusInternalServerError) // a newer leader may send unknown codes
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		status = http.StatusRequestEntityTooLarge
		err = store.Errorf(store.CodeInvalid, "the request body must not exceed %s", output.Size(large.Limit))
	case status == http.StatusServiceUnavailable:
		w.Header().Set("Retry-After", "1")
	}
	writeBytes(w, status, []byte(flagReplacer.Replace(string(cli.ErrorJSON(err)))))
}

// flagReplacer replaces advice about command-line flags in error texts with its HTTP equivalent.
var flagReplacer = strings.NewReplacer(
	errtext.SecretAdvice, "set it in the manifest",
	manifest.TenantAdvice, "set it in the manifest",
	errtext.MaxDeletesFlag, "max_deletes=",
	errtext.TakeOverFlag, "take_over=true",
)

// translateRefusal returns a copy of e with [flagReplacer] applied to its texts.
func translateRefusal(e *store.Error) *store.Error {
	if e == nil {
		return nil
	}
	translated := *e
	translated.Message, translated.Hint = flagReplacer.Replace(e.Message), flagReplacer.Replace(e.Hint)
	translated.Fields = slices.Clone(e.Fields)
	for i := range translated.Fields {
		translated.Fields[i].Message = flagReplacer.Replace(translated.Fields[i].Message)
	}
	return &translated
}

// write responds with doc as JSON.
func write(w http.ResponseWriter, doc any) {
	b, err := output.JSON(doc)
	if err != nil {
		writeError(w, fmt.Errorf("encode the response: %w", err))
		return
	}
	writeBytes(w, http.StatusOK, b)
}

func writeBytes(w http.ResponseWriter, status int, b []byte) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(b) // an error only means that the caller has disconnected
}
