package changes

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/history"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	progressInterval = time.Minute
	watchWait        = 25 * time.Second // for which a call waits for changes
	firstRetry       = time.Second      // after a cluster or a command that fails
	lastRetry        = time.Minute
	callTimeout      = 30 * time.Second // of a call, besides its waiting
	printedAtOnce    = 1000             // lines with the objects of a state
	newClient        = time.Hour        // after which the certificate is read again, since it may have been renewed
)

// NewWatch returns the command "cpctl watch".
func NewWatch(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "watch [OBJECT]...", SuggestFor: []string{"follow", "tail"}, Short: "Print changes as they are made, or run a command for them",
		Long: `Print the changes of tenants, clients, scopes and keys as soon as the files of the node show
them, until it is interrupted. OBJECT and -t choose some of them, as for "cpctl history".

--state FILE remembers how far the changes were printed, so that the next start continues
there and misses none. Without the file, it begins with "reset" and every object as it is.
So it does if the changes since then are no longer on record, or if the cluster was recovered
in an older state: forget then what you know, and take what follows.

--exec COMMAND is run by a shell for each batch of changes, and gets them on its stdin, as
-o json prints them. Batches come one after the other. A command that fails is run again with
the same changes until it succeeds, so a change may come more than once.

With -o json each line is an object with "type": "change", "reset", "object" (as it is, after
a reset) or "progress". A line with a "cursor" is the last one of its revision, and there is a
line of progress every minute.`,
		Example: `  cpctl watch -t acme
  cpctl watch client/acme/web -o json
  cpctl watch --state /var/lib/signer/seen --exec 'systemctl reload signer'`,
		Args: cli.AtMostArgs(manyNames), ValidArgsFunction: cobra.NoFileCompletions,
	}
	w := &watch{wanted: wanted{env: env}}
	addBy(cmd, &w.wanted)
	cmd.Flags().StringVar(&w.stateFile, "state", "", "`FILE` that remembers how far changes were printed, or the command has succeeded")
	cmd.Flags().StringVar(&w.command, "exec", "", "`COMMAND` of a shell that gets the changes on stdin; it is repeated until it succeeds")
	cmd.RunE = func(cmd *cobra.Command, objects []string) error {
		w.since = "0"
		filter, err := w.filter(objects)
		if err != nil {
			return err
		}
		w.query.Filter = filter
		if err := w.readState(); err != nil {
			return err
		}
		ctx := cmd.Context()
		if env.Flags.TimeoutGiven {
			var cancel context.CancelFunc
			ctx, cancel = env.WithTimeout(ctx)
			defer cancel()
		}
		return w.run(ctx)
	}
	return cmd
}

// watch follows the changes of a cluster.
type watch struct {
	wanted
	stateFile string
	command   string

	query  history.Query // for the next changes
	begun  bool          // query has a place to continue
	batch  []Event       // that were not handed over yet
	told   time.Time     // when something was last printed or saved
	layout output.Layout

	answered bool   // by the cluster, at least once
	problem  string // that was noted
}

// Event is a line of output.
type Event struct {
	Type string `json:"type"`           // change, reset, object or progress
	Name string `json:"name,omitempty"` // of an object

	*history.Change
	Difference []store.FieldDifference `json:"difference,omitempty"` // of a change
	Document   json.RawMessage         `json:"document,omitempty"`   // of an object

	Cursor string `json:"cursor,omitempty"` // everything up to this state was printed
}

// readState finds out where to continue.
func (w *watch) readState() error {
	if w.stateFile == "" {
		return nil
	}
	if err := cli.CheckOutput(w.stateFile); err != nil {
		return err
	}

	b, err := os.ReadFile(w.stateFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	w.query.After, err = history.ParsePoint(strings.TrimSpace(string(b)))
	if err != nil {
		return cli.Usagef("--state %s: %v", w.stateFile, err).WithHint("name another file, or remove this one to begin anew")
	}
	w.begun = true
	return nil
}

// run prints changes until ctx ends.
func (w *watch) run(ctx context.Context) error {
	w.env.Skimmable = true
	w.told = time.Now()
	if !w.env.Flags.TimeoutGiven {
		w.env.Flags.Timeout = 0 // each call has its own limit
	}
	pause := firstRetry
	for {
		err := w.env.WithCluster(ctx, func(ctx context.Context, c cli.Cluster) error {
			for begun := time.Now(); time.Since(begun) < newClient; pause = firstRetry {
				if err := w.next(ctx, c); err != nil {
					return err
				}
				w.answered, w.problem = true, ""
			}
			return nil
		})
		switch {
		case errors.Is(ctx.Err(), context.DeadlineExceeded) && w.answered && w.problem == "": // --timeout
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			continue
		case !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrUnknown) && !errors.Is(err, context.DeadlineExceeded):
			return err
		}
		w.note(err)
		sleep(ctx, pause)
		pause = min(2*pause, lastRetry)
	}
}

// next waits for changes and hands them over.
func (w *watch) next(ctx context.Context, c cli.Cluster) error {
	wait := min(watchWait, max(progressInterval-time.Since(w.told), 0))
	if !w.answered {
		wait = 0
	}
	wait = max(wait, time.Millisecond) // who does not wait at all hears of what no file shows yet
	call, cancel := context.WithTimeout(ctx, wait+callTimeout)
	defer cancel()
	if !w.begun {
		return w.begin(call, c)
	}

	a, err := c.History(call, cluster.HistoryRequest{Query: w.query, WaitMS: wait.Milliseconds()})
	if err != nil {
		return err
	}
	if len(a.Holes) > 0 {
		return w.reset(ctx, call, c, a)
	}
	events, err := EventsOf(a)
	if err != nil {
		return err
	}
	w.batch = append(w.batch, events...)
	w.query.After, w.query.Skip = a.Next, a.Skip
	if len(w.batch) == 0 && time.Since(w.told) >= progressInterval {
		w.batch = []Event{{Type: "progress", Cursor: a.Next.String()}}
	}
	return w.handOver(ctx, a.Skip == 0)
}

// EventsOf returns the changes of an answer as events.
func EventsOf(a *cluster.HistoryAnswer) ([]Event, error) {
	events := make([]Event, len(a.Changes))
	for i := range a.Changes {
		e := Event{Type: "change", Change: &a.Changes[i]}
		var err error
		e.Difference, err = e.Change.Difference()
		if err != nil {
			return nil, err
		}
		if last := i == len(a.Changes)-1; last && a.Skip == 0 || !last && a.Changes[i+1].Revision != e.Revision {
			e.Cursor = e.Point.String()
		}
		events[i] = e
	}
	return events, nil
}

// begin finds the place from which to print: the present state, or all objects for a reader who remembers.
func (w *watch) begin(ctx context.Context, c cli.Cluster) error {
	a, err := c.History(ctx, cluster.HistoryRequest{Query: history.Query{After: history.Point{Revision: math.MaxUint64}}}) // the answer names the present state
	if err != nil {
		return err
	}
	if w.stateFile != "" {
		return w.reset(ctx, ctx, c, a)
	}
	if w.query.Tenant != "" {
		if _, err := c.Get(ctx, cluster.GetRequest{Kind: "tenant", Tenant: w.query.Tenant, Name: w.query.Tenant}); errors.Is(err, store.ErrNotFound) {
			w.env.Note("%v; waiting for it", err)
		}
	}
	w.query.After = a.Next
	w.begun = true
	return nil
}

// reset prints all objects, for a reader who has to begin again.
func (w *watch) reset(ctx, call context.Context, c cli.Cluster, a *cluster.HistoryAnswer) error {
	state := cluster.StateRequest{Kinds: []string{"tenant", "scope", "client", "keyset"}}
	if a.Tenant != "" {
		state.Tenants = []string{a.Tenant}
	}
	now, err := c.State(call, state)
	if errors.Is(err, store.ErrNotFound) { // the tenant is gone, with all its objects
		now, err = &cluster.StateAnswer{ReadInfo: a.ReadInfo}, nil
	}
	if err != nil {
		return err
	}
	w.query.After, err = history.ParsePoint(now.Cursor)
	if err != nil {
		return err
	}

	w.query.Skip = 0
	w.begun = true
	w.batch = []Event{{Type: "reset"}}
	for _, o := range now.Items {
		name := NameOf(o.Document)
		if len(w.query.Objects) == 0 || slices.Contains(w.query.Objects, name) {
			w.batch = append(w.batch, Event{Type: "object", Name: name, Document: o.Document})
		}
		if len(w.batch) == printedAtOnce {
			if err := w.handOver(ctx, false); err != nil {
				return err
			}
		}
	}
	w.batch = append(w.batch, Event{Type: "progress", Cursor: now.Cursor})
	return w.handOver(ctx, true)
}

// NameOf returns the name of the object in a document.
func NameOf(doc json.RawMessage) string {
	var d struct {
		Kind, Tenant, Slug, Name string
		ClientID                 string `json:"client_id"`
	}
	_ = json.Unmarshal(doc, &d) // the server has made it
	return store.Ref{Kind: d.Kind, Tenant: d.Tenant + d.Slug, Name: d.Name + d.ClientID}.String()
}

// handOver prints the batch, has the command take it, and remembers that. A part of a revision or of a state is only printed:
// the command gets all of it at once.
func (w *watch) handOver(ctx context.Context, whole bool) error {
	if len(w.batch) == 0 || !whole && w.command != "" {
		return nil
	}
	lines, err := w.lines()
	if err != nil {
		return err
	}
	if err := w.print(lines); err != nil {
		return err
	}
	if w.command != "" && (len(w.batch) > 1 || w.batch[0].Type != "progress") {
		if err := w.execute(ctx, lines); err != nil {
			return err
		}
	}
	w.batch = nil
	w.told = time.Now()
	if w.stateFile == "" || !whole {
		return nil
	}
	return cli.SaveFile(w.stateFile, []byte(w.query.After.String()+"\n"))
}

// lines returns the batch as lines of JSON.
func (w *watch) lines() ([]byte, error) {
	var b bytes.Buffer
	to := json.NewEncoder(&b)
	to.SetEscapeHTML(false)
	for _, e := range w.batch {
		if err := to.Encode(e); err != nil {
			return nil, err
		}
	}
	return b.Bytes(), nil
}

// print prints the batch.
func (w *watch) print(lines []byte) error {
	switch w.env.Flags.Output {
	case cli.FormatJSON:
		_, err := w.env.Out.Write(output.EscapeControls(lines))
		return err
	case cli.FormatYAML:
		for line := range bytes.Lines(lines) {
			if err := w.env.Document(json.RawMessage(line)); err != nil {
				return err
			}
		}
		return nil
	}

	var rows [][]string
	for _, e := range w.batch {
		switch {
		case e.Type == "reset":
			w.env.Note("begins with revision %d as it is; changes from then on are printed", w.query.After.Revision)
		case e.Change == nil:
		case w.env.Flags.Output == cli.FormatName:
			rows = append(rows, []string{e.Object})
		default:
			described, err := describe(e.Change)
			if err != nil {
				return err
			}
			for _, text := range described {
				rows = append(rows, changeRow(e.Change, text))
			}
		}
	}
	if len(rows) == 0 {
		return nil
	}
	for _, row := range rows {
		for i := range row {
			row[i] = output.Clean(row[i])
		}
	}
	w.layout.Columns = w.env.Width()
	w.layout.Widen(rows)
	return w.layout.Write(w.env.Out, rows)
}

// execute runs the command until it succeeds.
func (w *watch) execute(ctx context.Context, lines []byte) error {
	for pause := firstRetry; ; pause = min(2*pause, lastRetry) {
		command := cli.Shell(ctx, w.command)
		command.Stdin = bytes.NewReader(lines)
		command.Stdout, command.Stderr = w.env.Err, w.env.Err
		err := command.Run()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil {
			w.problem = ""
			return nil
		}
		w.note(fmt.Errorf("the command has failed and will get the same changes again: %w", err))
		sleep(ctx, pause)
	}
}

// note prints a problem once while it lasts.
func (w *watch) note(err error) {
	if text := err.Error(); text != w.problem {
		w.problem = text
		w.env.Note("%s", text)
	}
}

// sleep waits, or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
