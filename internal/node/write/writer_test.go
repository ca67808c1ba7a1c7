package write

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/base/slowhash"
	"github.com/cpctl/cpctl/internal/node/clustertime"
	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func newWriter(t *testing.T) (*Writer, *coretest.Leader) {
	t.Helper()
	leader := coretest.NewLeader(t)
	clock := clustertime.New(clustertime.Options{
		ID:      leader.ID(),
		Now:     leader.Clock,
		Members: leader.Members,
		Leads:   func() bool { return true },
		Log:     slog.New(slog.DiscardHandler),
	})
	return New(Options{
		Node:    leader,
		Keys:    leader.CompleterKeys(),
		Clock:   clock,
		Hashes:  slowhash.New(1),
		Gate:    new(propose.WriterGate),
		Log:     slog.New(slog.DiscardHandler),
		Record:  func(audit.Event) {},
		HasRoom: func() error { return nil },
	}), leader
}

// world is a Writer on a test leader.
type world struct {
	*Writer
	t      *testing.T
	leader *coretest.Leader
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w, leader := newWriter(t)
	return &world{w, t, leader}
}

// write sends a request, filling in a missing ID and seed.
func (c *world) write(req *mutation.Request) (*mutation.Answer, error) {
	if req.ID == "" {
		req.ID = uuid.New().String()
	}
	if req.Seed == nil {
		req.Seed = make([]byte, 32)
		copy(req.Seed, req.ID)
	}
	return c.Write(c.t.Context(), req, access.Local("0"))
}

func (c *world) must(req *mutation.Request) *mutation.Answer {
	c.t.Helper()
	a, err := c.write(req)
	if err != nil {
		c.t.Fatalf("%s %s/%s: %v", req.Op, req.Tenant, req.Name, err)
	}
	return a
}

func tenantNamed(slug string) *mutation.Request {
	return &mutation.Request{Op: mutation.OpTenantCreate, Name: slug}
}

func clientNamed(tenant, id string) *mutation.Request {
	return &mutation.Request{Op: mutation.OpClientCreate, Tenant: tenant, Name: id,
		Patch: json.RawMessage(fmt.Sprintf(`{"redirect_uris":["https://%s.example/cb"]}`, id))}
}

// newTenant returns a request to create a tenant, with its ID and seed set.
func newTenant(slug string) *mutation.Request {
	return &mutation.Request{ID: uuid.New().String(), Op: mutation.OpTenantCreate, Name: slug, Seed: make([]byte, 32)}
}

func TestRequestTakesEffectOnce(t *testing.T) {
	w, leader := newWriter(t)
	request := newTenant("acme")

	first, err := w.Write(t.Context(), request, access.Local("0"))
	require.NoError(t, err)
	require.Equal(t, mutation.Created, first.Outcome)
	before := leader.Image().Revision()

	request.Again = true
	second, err := w.Write(t.Context(), request, access.Local("0"))
	require.NoError(t, err, "the retry")
	assert.True(t, second.Replayed, "Replayed")
	assert.Equal(t, first.Revision, second.Revision, "Revision")
	if now := leader.Image().Revision(); now != before {
		t.Errorf("the retry changed the state: revision %d, it was %d", now, before)
	}
}

// An error that is local to this node must not be stored as a request's final
// response, because another node may still execute the request.
func TestNodeLocalErrorsAreNotStoredAsTheResponse(t *testing.T) {
	for _, tt := range []struct {
		code store.Code
		last bool
	}{
		{store.CodeConflict, true},
		{store.CodeRefused, true},
		{store.CodeUnavailable, false},
		{store.CodeUnknown, false},
		{store.CodeIntegrity, false},
		{store.CodeNewer, false},
		{store.CodeDenied, false},
		{store.CodeInternal, false},
	} {
		t.Run(string(tt.code), func(t *testing.T) {
			w, leader := newWriter(t)
			request := newTenant("acme")
			request.Again = true
			pending, err := w.newRequest(request, access.Local("0"))
			if err != nil {
				t.Fatal(err)
			}

			told := store.Errorf(tt.code, "told")
			if _, err := w.recordAnswer(t.Context(), pending, nil, told); !errors.Is(err, told) {
				t.Errorf("the caller got %v", err)
			}
			if remembered := leader.Image().Request(request.ID) != nil; remembered != tt.last {
				t.Errorf("stored as final: %v, want %v", remembered, tt.last)
			}
		})
	}
}

// An operator who is bound to a tenant can run a shared script that creates that
// tenant with --if-not-exists.
func TestTenantOperatorMayUseIfNotExistsOnItsTenant(t *testing.T) {
	w, _ := newWriter(t)
	ana := access.Actor{Role: access.Operator, Name: "ana", Tenant: "acme"}
	create := func(slug string, ifNotExists bool) (*mutation.Answer, error) {
		request := newTenant(slug)
		request.IfNotExists = ifNotExists
		return w.Write(t.Context(), request, ana)
	}

	if _, err := create("acme", true); !errors.Is(err, store.ErrDenied) {
		t.Errorf("it creates its tenant: %v, want denied", err)
	}
	if _, err := w.Write(t.Context(), newTenant("acme"), access.Local("0")); err != nil {
		t.Fatal(err)
	}
	if answer, err := create("acme", true); err != nil || answer.Outcome != mutation.Unchanged {
		t.Errorf("its tenant exists: %+v, %v, want unchanged", answer, err)
	}
	if _, err := create("acme", false); !errors.Is(err, store.ErrDenied) {
		t.Errorf("without --if-not-exists: %v, want denied", err)
	}
	if _, err := create("globex", true); !errors.Is(err, store.ErrDenied) {
		t.Errorf("another tenant: %v, want denied", err)
	}
}
