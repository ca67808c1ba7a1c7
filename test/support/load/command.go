package load

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
)

// Command is a [Client] that runs a cpctl process for each write, as a script
// does. If a request has no ID, cpctl generates one, which the ledger never
// learns.
type Command struct {
	Home    string // home directory of the processes
	Servers string // value of --server
}

func (c Command) Write(ctx context.Context, req *mutation.Request) (*mutation.Answer, error) {
	r, err := c.Run(ctx, req.Patch, commandLine(req)...)
	if err != nil {
		return nil, err
	}

	var w live.Written
	if err := json.Unmarshal(r.Stdout, &w); err != nil {
		return nil, fmt.Errorf("exit 0, and %w\n%s", err, r.Stdout)
	}
	a := &mutation.Answer{Outcome: mutation.OutcomeOf(req.Op), Index: w.Index, Revision: w.Revision, Replayed: w.Replayed, Published: w.Published}
	if w.UID != "" { // empty if the document has since been changed or deleted
		a.Document = r.Stdout
	}
	return a, nil
}

// Run runs a command with JSON output, using the context's deadline as its
// timeout. If the command fails, Run returns the error that it printed.
func (c Command) Run(ctx context.Context, stdin []byte, args ...string) (*live.Result, error) {
	timeout := 2 * live.Patience
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(time.Until(deadline), time.Millisecond)
	}
	r, err := live.Run(c.Home, stdin, append(args, "-s", c.Servers, "--timeout", timeout.String(), "-o", "json", "-q")...)
	if err != nil {
		return nil, err
	}
	if r.Exit != 0 {
		return nil, fmt.Errorf("cpctl %s: %w", strings.Join(r.Args, " "), failure(r))
	}
	return r, nil
}

// commandLine returns the cpctl arguments for a request. The patch is read from
// stdin.
func commandLine(req *mutation.Request) []string {
	args := strings.Split(string(req.Op), ".") // as in client.secret.rotate
	ref := RefOf(req)
	switch ref.Kind {
	case "tenant":
		args = append(args, ref.Tenant)
	case "keyset":
		if ref.Tenant == store.GlobalOwner {
			args = append(args, "--global")
			break
		}
		args = append(args, "-t", ref.Tenant)
	default:
		args = append(args, ref.Name, "-t", ref.Tenant)
	}

	if len(req.Patch) > 0 {
		args = append(args, "-f", "-")
	}
	if req.Emergency {
		args = append(args, "--emergency", "--reason", "test")
	}
	if req.Alg != "" {
		args = append(args, "--alg", req.Alg)
	}
	if req.Overlap != nil {
		args = append(args, "--overlap", req.Overlap.String())
	}
	if req.IfRevision != nil {
		args = append(args, "--if-revision", fmt.Sprint(*req.IfRevision))
	}
	if req.ID != "" {
		args = append(args, "--request-id", req.ID)
	}
	if mutation.OutcomeOf(req.Op) == mutation.Deleted {
		args = append(args, "--yes")
	}
	return args
}

// failure returns the error that a command printed, after checking that the
// exit code matches it.
func failure(r *live.Result) error {
	var said struct {
		Error *store.Error `json:"error"`
	}
	if err := json.Unmarshal([]byte(r.Stderr), &said); err != nil || said.Error == nil {
		return fmt.Errorf("exit %d, and no error that can be read: %v\n%s", r.Exit, err, r.Stderr)
	}
	if want := exitOf[said.Error.Code]; want != r.Exit {
		return fmt.Errorf("exit %d with %s", r.Exit, said.Error.Code)
	}
	return said.Error
}

// exitOf has the documented exit code of each error code.
var exitOf = map[store.Code]int{store.CodeNotFound: 3, store.CodeExists: 4, store.CodeConflict: 5, store.CodeRequestReused: 6,
	store.CodeDenied: 7, store.CodeRefused: 8, store.CodeUnknown: 9, store.CodeUnavailable: 10}
