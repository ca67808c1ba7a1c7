package write

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// createWithID returns a request for a client. It always has the same ID, and seed stands for the sending process.
func createWithID(name, seed string) *mutation.Request {
	r := clientNamed("acme", name)
	r.ID, r.Seed = "the-request", []byte(strings.Repeat(seed, 32))
	return r
}

func TestRetryReturnsTheFirstResponse(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	otherClient := c.must(clientNamed("acme", "web"))
	first := c.must(createWithID("api", "s"))
	retry := c.must(createWithID("api", "s"))
	assert.False(t, first.Replayed, "Replayed of the first attempt")
	assert.True(t, retry.Replayed, "Replayed of the retry")
	assert.Equal(t, first.Revision, retry.Revision, "Revision")
	assert.Equal(t, first.Index, retry.Index, "Index")
	assert.NotEmpty(t, first.Secret)
	assert.Equal(t, first.Secret, retry.Secret, "the secret that the retry returns")
	assert.NotEqual(t, otherClient.Secret, first.Secret, "two clients must not share a secret")
}

func TestRetryFromAnotherProcessGetsNoSecret(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	c.must(createWithID("api", "s"))
	retry := c.must(createWithID("api", "x"))
	assert.True(t, retry.Replayed, "Replayed")
	assert.Empty(t, retry.Secret, "Secret")
	assert.NotNil(t, retry.Document, "Document")
}

func TestRetryWithAnotherChangeIsRejected(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	c.must(createWithID("api", "s"))
	_, err := c.write(createWithID("other", "s"))
	assert.ErrorIs(t, err, store.ErrRequestReused)
}

func TestRetryAfterItsRecordHasExpiredIsRejected(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	c.leader.ClockOffset.Add(int64(20 * time.Minute))
	for i := range 2 { // the first write advances the state's timestamp, which expires old request records
		c.must(clientNamed("acme", fmt.Sprintf("tick%d", i)))
	}
	late := clientNamed("acme", "late")
	late.AgeUS = (15 * time.Minute).Microseconds()
	if _, err := c.write(late); !errors.Is(err, store.ErrRequestReused) {
		t.Errorf("a request older than the deduplication window: %v, want it rejected", err)
	}
	if c.leader.Image().Get(store.ClientPath("acme", "late")) != nil {
		t.Error("a request older than the deduplication window was executed")
	}
}

func TestRetryIsDeduplicatedWhenTheLeadersClockIsAhead(t *testing.T) {
	c := newWorld(t)
	c.must(tenantNamed("acme"))
	rotate := func(age time.Duration) (*mutation.Answer, error) {
		return c.write(&mutation.Request{ID: "rotate", AgeUS: age.Microseconds(), Op: mutation.OpKeyRotate, Tenant: "acme", Alg: "EdDSA"})
	}
	first, err := rotate(0)
	if err != nil {
		t.Fatal(err)
	}
	c.leader.ClockOffset.Add(int64(10*time.Minute + 20*time.Second)) // the retry comes after 9m50s, the clock is 30 s ahead
	c.must(clientNamed("acme", "in-between"))
	again, err := rotate(9*time.Minute + 50*time.Second)
	require.NoError(t, err, "the retry")
	assert.True(t, again.Replayed, "Replayed")
	assert.Equal(t, first.Revision, again.Revision, "Revision")
}

func TestRetryBeyondTheDeduplicationWindowIsRejected(t *testing.T) {
	c := newWorld(t)
	late := tenantNamed("late")
	late.AgeUS = (10*time.Minute + time.Second).Microseconds()
	if _, err := c.write(late); !errors.Is(err, store.ErrRequestReused) {
		t.Errorf("got %v, want it refused", err)
	}
	undated := tenantNamed("undated")
	undated.ID, undated.NoTime = "build-17", true
	c.must(undated)
}

// cancelAfter is a context that reports cancellation after a number of calls to Err.
type cancelAfter struct {
	context.Context
	checks int
}

func (l *cancelAfter) Err() error {
	if l.checks--; l.checks < 0 {
		return context.Canceled
	}
	return nil
}

// Once the caller has canceled, Write returns without completing or validating the
// request.
func TestWriteStopsWhenTheCallerCancels(t *testing.T) {
	c := newWorld(t)
	for checks, want := range map[int]error{0: store.ErrUnavailable, 1: store.ErrUnavailable, 1000: store.ErrInvalid} {
		req := tenantNamed("acme")
		req.ID, req.NoTime = fmt.Sprint("request-", checks), true
		req.Patch = []byte(`{"no_such_field":1}`)
		if _, err := c.Write(&cancelAfter{context.Background(), checks}, req, access.Local("0")); !errors.Is(err, want) {
			t.Errorf("after %d checks: %v, want %v", checks, err, want)
		}
	}
}
