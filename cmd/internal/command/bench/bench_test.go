package bench

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// benchWorld returns a fake cluster that accepts the writes of cpctl bench, and a function
// that reports whether the benchmark's tenant exists.
func benchWorld(each func(*mutation.Request) error) (*clitest.World, func() bool) {
	w := clitest.NewWorld()
	w.Docs = map[string]string{}
	there := false
	w.Fake.OnWrite = func(_ context.Context, req *mutation.Request) (*mutation.Answer, error) {
		w.Mu.Lock()
		defer w.Mu.Unlock()
		if err := each(req); err != nil {
			return nil, err
		}
		switch req.Op {
		case mutation.OpTenantCreate:
			there = true
			w.Docs["tenant/"+req.Name] = "{}"
		case mutation.OpTenantDelete:
			there = false
			w.Docs = map[string]string{}
		case mutation.OpClientCreate:
			w.Docs["client/"+req.Tenant+"/"+req.Name] = "{}"
		}
		return &mutation.Answer{Outcome: mutation.OutcomeOf(req.Op)}, nil
	}
	return w, func() bool { return there }
}

func TestBench(t *testing.T) {
	w, there := benchWorld(func(*mutation.Request) error { return nil })
	r := w.Run("bench", "--clients", "1,4", "--count", "20", "-o", "json")
	var doc benchDoc
	require.Equal(t, 0, r.Code, r.Err)
	require.NoError(t, json.Unmarshal([]byte(r.Out), &doc), r.Out)
	var got []string
	for _, run := range doc.Runs {
		assert.Equal(t, 20, run.Count, "Count of %+v", run)
		assert.Zero(t, run.Errors, "Errors of %+v", run)
		assert.Positive(t, run.PerSecond, "PerSecond of %+v", run)
		assert.LessOrEqual(t, run.P50MS, run.P99MS, "P50MS of %+v", run)
		assert.LessOrEqual(t, run.P99MS, run.MaxMS, "P99MS of %+v", run)
		got = append(got, run.Operation+" "+strings.Repeat("x", run.Clients))
	}
	if want := "write x,read x,write xxxx,read xxxx"; strings.Join(got, ",") != want {
		t.Errorf("runs %v, want %s", got, want)
	}
	if there() {
		t.Error("the tenant is left behind")
	}
	if w.Closed != len(w.Dialed) {
		t.Errorf("%d of %d clients closed", w.Closed, len(w.Dialed))
	}
}

func TestBenchCountsErrors(t *testing.T) {
	n := 0
	w, there := benchWorld(func(req *mutation.Request) error {
		if req.Op == mutation.OpClientCreate {
			if n++; n%4 == 0 {
				return store.Errorf(store.CodeRefused, "quota")
			}
		}
		return nil
	})
	r := w.Run("bench", "--clients", "2", "--count", "8")
	assert.Equal(t, 8, r.Code, r.Err)
	// Two writes fail, and so do the reads of those clients.
	assert.Regexp(t, `^cpctl: 4 requests failed; first error: quota\n`, r.Err)
	if !strings.Contains(r.Out, "write             2       8        2") || there() {
		t.Errorf("left behind: %v\n%s", there(), r.Out)
	}
}

func TestBenchCleansUpAfterInterrupt(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	n := 0
	w, there := benchWorld(func(req *mutation.Request) error {
		if n++; n == 5 {
			cancel()
		}
		return nil
	})
	w.Ctx = ctx
	w.Run("bench", "--clients", "1", "--count", "100").Want(t, 130, "", "cpctl: interrupted\n")
	if there() || n > 10 {
		t.Errorf("left behind: %v, after %d calls", there(), n)
	}
}

func TestBenchSummaryQuantiles(t *testing.T) {
	took := make([]time.Duration, 0, 101)
	for i := range 100 {
		took = append(took, time.Duration(100-i)*time.Millisecond)
	}
	r := summary("read", 2, append(took, 0), 2*time.Second) // a zero duration is a failed request
	want := benchRun{"read", 2, 101, 1, 50, 50, 99, 100}
	if r != want {
		t.Errorf("got %+v, want %+v", r, want)
	}
	if r := summary("read", 1, []time.Duration{0}, time.Second); r.Errors != 1 || r.PerSecond != 0 {
		t.Errorf("all failed: %+v", r)
	}
}
