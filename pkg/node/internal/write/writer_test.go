package write

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/member/slowhash"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/clustertime"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/coretest"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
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
		Levels:  &levels{leader: leader},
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
		req.ID = uuid.NewString()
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

// levels raises the cluster level, or fails with refusal if that is set.
type levels struct {
	leader  *coretest.Leader
	refusal error
	raised  []string // the reason for each raise
}

func (l *levels) Check(context.Context, uint32, string) error { return l.refusal }

func (l *levels) Raise(_ context.Context, to uint32, because string) error {
	if l.refusal == nil {
		l.raised = append(l.raised, because)
		l.leader.PutRecord(mutation.SysLevel, mutation.Raise{Level: to})
	}
	return l.refusal
}

// newTenant returns a request to create a tenant, with its ID and seed set.
func newTenant(slug string) *mutation.Request {
	return &mutation.Request{ID: uuid.NewString(), Op: mutation.OpTenantCreate, Name: slug, Seed: make([]byte, 32)}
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

// protectedTenant returns a request to create a tenant that needs level 2.
func protectedTenant(slug string) *mutation.Request {
	request := newTenant(slug)
	request.Patch = json.RawMessage(`{"protected":true}`)
	return request
}

func TestWriteRaisesTheClusterLevelOnDemand(t *testing.T) {
	w, leader := newWriter(t)
	levels := w.Levels.(*levels)
	level := func() uint32 { return complete.Level(leader.Image()) }

	if _, err := w.Write(t.Context(), newTenant("plain"), access.Local("0")); err != nil || level() != 1 {
		t.Fatalf("a tenant that needs level 1: %v, and the cluster is at level %d", err, level())
	}

	request := protectedTenant("acme")
	request.DryRun = true
	dry, err := w.Write(t.Context(), request, access.Local("0"))
	require.NoError(t, err)
	require.True(t, dry.DryRun, "DryRun")
	require.Equal(t, uint32(1), level(), "the cluster level after a dry run")

	request.DryRun = false
	for range 2 { // the second iteration is a retry
		answer, err := w.Write(t.Context(), request, access.Local("0"))
		require.NoError(t, err)
		require.Equal(t, mutation.Created, answer.Outcome)
		require.Equal(t, uint32(2), level(), "the cluster level")
	}
	if want := []string{"protected of tenant/acme"}; !slices.Equal(levels.raised, want) {
		t.Errorf("raised for %q, want %q", levels.raised, want)
	}
}

func TestWriteIsRejectedIfAMemberIsTooOld(t *testing.T) {
	w, leader := newWriter(t)
	levels := w.Levels.(*levels)
	levels.refusal = store.Errorf(store.CodeRefused, "n2 is too old")

	for _, dry := range []bool{true, false} {
		request := protectedTenant("acme")
		request.DryRun = dry
		request.Again = true // makes the leader store the rejection, at the current cluster level
		if _, err := w.Write(t.Context(), request, access.Local("0")); !errors.Is(err, levels.refusal) {
			t.Errorf("dry run %v: %v, want %v", dry, err, levels.refusal)
		}
	}
	if img := leader.Image(); img.Get(store.TenantPath("acme")) != nil || complete.Level(img) != 1 {
		t.Errorf("the tenant is there, or the cluster is at level %d", complete.Level(img))
	}
}

// Raising the level prevents a downgrade, so a request that fails anyway must not do
// it.
func TestRejectedWriteDoesNotRaiseTheLevel(t *testing.T) {
	w, _ := newWriter(t)
	levels := w.Levels.(*levels)
	if _, err := w.Write(t.Context(), newTenant("acme"), access.Local("0")); err != nil {
		t.Fatal(err)
	}

	request := protectedTenant("acme")
	if _, err := w.Write(t.Context(), request, access.Local("0")); !errors.Is(err, store.ErrExists) {
		t.Errorf("%v, want that the tenant exists", err)
	}
	if len(levels.raised) > 0 {
		t.Errorf("the level was raised for %q", levels.raised)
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
