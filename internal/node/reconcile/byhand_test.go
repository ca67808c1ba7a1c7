package reconcile

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/node/clusterkeys"
	"github.com/cpctl/cpctl/internal/node/coretest"
	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/internal/node/restore"
	"github.com/cpctl/cpctl/internal/node/staging"
	"github.com/cpctl/cpctl/internal/state/byhand"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// interruptedLeader calls interrupt before each proposal.
type interruptedLeader struct {
	*coretest.Leader
	interrupt func()
}

func (l *interruptedLeader) Propose(ctx context.Context, build func(store.Time) (*mutation.Command, error)) propose.Outcome {
	l.interrupt()
	return l.Leader.Propose(ctx, build)
}

func (l *interruptedLeader) ProposeOwn(ctx context.Context, id, actor string, changes ...mutation.Mutation) (applier.Result, uint64, error) {
	l.interrupt()
	return l.Leader.ProposeOwn(ctx, id, actor, changes...)
}

// pipeline is a cluster whose manifests have the client acme/web with two redirect URIs.
type pipeline struct {
	*coretest.Leader
	t        *testing.T
	applies  *Reconciler
	partial  *Reconciler       // restores selected objects
	restorer *restore.Restorer // restores everything

	// duringRestore runs before each step of a restore.
	duringRestore func()
}

func newPipeline(t *testing.T) *pipeline {
	p := &pipeline{Leader: coretest.NewLeader(t), t: t}
	log := slog.New(slog.DiscardHandler)
	keys := clusterkeys.New(clusterkeys.Options{Node: p.Leader, Log: log})
	keys.Use(p.Keys)
	interrupted := &interruptedLeader{p.Leader, func() { p.duringRestore() }}
	p.restorer = restore.New(restore.Options{
		Node:        interrupted,
		Keys:        keys,
		StagingLock: new(staging.Lock),
		HasRoom:     func() error { return nil },
		LeastRoom:   func() (diskspace.Voter, bool) { return diskspace.Voter{}, false },
		Save:        func(*store.Image) (*cluster.Saved, error) { return nil, nil },
		Release:     func(*cluster.Saved, error) {},
		Clock:       p.Clock,
		Log:         log,
	})
	options := Options{
		Node:        p.Leader,
		Keys:        keys,
		Gate:        &p.restorer.Writers,
		StagingLock: p.restorer.StagingLock,
		Clock:       p.Now,
		HasRoom:     p.restorer.HasRoom,
		Save:        p.restorer.Save,
		Log:         log,
	}
	p.applies = New(options)
	options.Node = interrupted
	p.partial = New(options)

	p.PutRecord(mutation.SysLevel, mutation.Raise{Level: mutation.Level})
	p.Write(mutation.Request{Op: mutation.OpTenantCreate, Name: "acme"})
	return p
}

func (p *pipeline) apply(accept ...string) error {
	return p.applyWith(p.applies, &cluster.ApplyRequest{Accept: accept})
}

func (p *pipeline) applyWith(rc *Reconciler, req *cluster.ApplyRequest) error {
	const manifest = `{"token_endpoint_auth_method": "none", "redirect_uris": ["https://a.example/cb", "https://b.example/cb"]}`
	req.RequestID, req.Owner, req.GuardAccess = uuid.New().String(), "default", true
	wanted := []plan.Wanted{{Kind: "client", Tenant: "acme", Name: "web", Manifest: json.RawMessage(manifest)}}
	_, err := rc.Apply(p.t.Context(), req, wanted, access.Local("0"))
	return err
}

func (p *pipeline) updateWeb(patch string) {
	p.Write(mutation.Request{Op: mutation.OpClientUpdate, Tenant: "acme", Name: "web", Patch: json.RawMessage(patch)})
}

// tryWrite executes a request unless a restore is blocking writers, and reports whether it did.
func (p *pipeline) tryWrite(req mutation.Request) bool {
	ctx, cancel := context.WithTimeout(p.t.Context(), time.Second)
	defer cancel()
	outcome := p.restorer.Writers.Pass(ctx, propose.Claim{}, func(context.Context) propose.Outcome {
		p.Write(req)
		return propose.Outcome{}
	})
	return outcome.Err == nil
}

func (p *pipeline) restoreAll(archive *store.Image) error {
	var b bytes.Buffer
	if err := snapshot.Write(&b, archive, p.Identity.ClusterID); err != nil {
		return err
	}
	_, err := p.restorer.Restore(p.t.Context(), &b, cluster.RestoreRequest{RequestID: "restore"}, access.Local("0"))
	return err
}

func (p *pipeline) restoreWeb(archive *store.Image) error {
	wanted := []plan.Wanted{{
		Kind: "client", Tenant: "acme", Name: "web",
		Manifest: archive.Get(store.ClientPath("acme", "web")).Bytes,
		Archived: &plan.Archived{TenantUID: archive.TenantUID("acme"), Records: byhand.In(archive)},
	}}
	req := &cluster.ApplyRequest{RequestID: "restore", Restore: true, Options: plan.Options{Owner: "default"}}
	_, err := p.partial.Apply(p.t.Context(), req, wanted, access.Local("0"))
	return err
}

var restores = map[string]func(*pipeline, *store.Image) error{
	"full":    (*pipeline).restoreAll,
	"partial": (*pipeline).restoreWeb,
}

// An apply that runs during a restore has not seen the restored objects, so it must not settle their records.
func TestRestoreKeepsItsRecordsDespiteAConcurrentApply(t *testing.T) {
	for name, restoreFrom := range restores {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPipeline(t)
				require.NoError(t, p.apply())
				p.updateWeb(`{"redirect_uris": ["https://a.example/cb"]}`)
				archive := p.Image()
				require.NoError(t, p.apply("client/acme/web"))

				steps, wroteLate := 0, false
				p.duringRestore = func() {
					steps++
					write := mutation.Request{Op: mutation.OpTenantCreate, Name: "other" + strconv.Itoa(steps)}
					if !p.tryWrite(write) && !wroteLate {
						p.Write(write) // its caller has timed out, so the restore did not wait for it
						wroteLate = true
					}
					require.NoError(t, p.apply(), "the apply during the restore")
				}
				require.NoError(t, restoreFrom(p, archive))

				require.ErrorIs(t, p.apply(), store.ErrRefused, "the apply that brings back the second URI")
				require.True(t, wroteLate, "a write arrived while writers were blocked")
				require.NoError(t, p.apply("client/acme/web"))
			})
		})
	}
}

// archiveWithOnlyARecord removes the second URI by hand, and returns an archive that differs from the
// state only in its record of that change.
func (p *pipeline) archiveWithOnlyARecord() *store.Image {
	require.NoError(p.t, p.apply())
	p.updateWeb(`{"redirect_uris": ["https://a.example/cb"]}`)
	archive := p.Image()
	record := byhand.ObjectPath(store.ClientPath("acme", "web"))
	require.NoError(p.t, restore.Settle(p.t.Context(), p.Leader, "unix/0", []string{record}, archive.Revision()))
	return archive
}

func TestRestoreOfOnlyRecordsStopsAnApplyThatIsAlreadyPlanned(t *testing.T) {
	for name, restoreFrom := range restores {
		t.Run(name, func(t *testing.T) {
			p := newPipeline(t)
			archive := p.archiveWithOnlyARecord()

			p.duringRestore = func() {}
			req := new(cluster.ApplyRequest)
			req.Planned = func([]plan.Object) { require.NoError(t, restoreFrom(p, archive)) }
			require.ErrorIs(t, p.applyWith(p.applies, req), store.ErrRefused)
		})
	}
}

// The apply has passed the guard, so the restore must not report that the objects match its archive.
func TestRestoreOfOnlyRecordsNoticesAnApplyThatIsCommitting(t *testing.T) {
	for name, restoreFrom := range restores {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPipeline(t)
				archive := p.archiveWithOnlyARecord()

				// The apply uses p.partial, so duringRestore runs between its guard and its proposal.
				restored := make(chan error, 1)
				p.duringRestore = func() {
					p.duringRestore = func() {}
					go func() { restored <- restoreFrom(p, archive) }()
					synctest.Wait()
				}
				require.NoError(t, p.applyWith(p.partial, new(cluster.ApplyRequest)))
				require.ErrorIs(t, <-restored, store.ErrUnavailable)

				require.NoError(t, restoreFrom(p, archive), "the retry")
				require.ErrorIs(t, p.apply(), store.ErrRefused, "the apply that brings back the second URI")
			})
		})
	}
}

// The records of a tenant also guard the objects that an apply creates in it. Other writes do not matter.
func TestRestoreOfOnlyRecordsAfterAConcurrentWrite(t *testing.T) {
	apply := func(p *pipeline) { require.NoError(p.t, p.apply()) }
	createScope := func(p *pipeline) {
		p.Write(mutation.Request{Op: mutation.OpScopeCreate, Tenant: "acme", Name: "orders"})
	}
	for _, tt := range []struct {
		name   string
		record string
		write  func(*pipeline)
		want   error
	}{
		{"an apply and a blanket record", byhand.BlanketPath("acme", "default"), apply, store.ErrUnavailable},
		{"an apply and the tenant's record", byhand.ObjectPath(store.TenantPath("acme")), apply, store.ErrUnavailable},
		{"an apply to another tenant", byhand.BlanketPath("globex", "default"), apply, nil},
		{"a write without a manifest", byhand.BlanketPath("acme", "default"), createScope, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := newPipeline(t)
			compared := p.Image()
			tt.write(p)

			records := map[string]byhand.Record{tt.record: {Owner: "default"}}
			err := restore.AddOnlyRecords(t.Context(), p.Leader, &p.restorer.Writers, "unix/0", records, compared)
			require.ErrorIs(t, err, tt.want)
			require.Equal(t, tt.want == nil, p.Image().Get(tt.record) != nil, "the record was added")
		})
	}
}

// Records with a revision that the cluster has not reached could not be settled.
func TestRestoreAddsNoRecordsForAnOverlappingRetry(t *testing.T) {
	p := newPipeline(t)
	require.NoError(t, p.apply())
	p.updateWeb(`{"client_name": "Web"}`)
	archive := p.Image()
	p.updateWeb(`{"client_name": "Shop"}`)

	p.duringRestore = func() {}
	p.partial.Save = func(*store.Image) (*cluster.Saved, error) { // after the plan, and before the upload
		p.partial.Save = p.restorer.Save
		return nil, p.restoreWeb(archive)
	}
	require.NoError(t, p.restoreWeb(archive))
	require.NotEmpty(t, byhand.In(p.Image()))

	require.NoError(t, p.apply())
	require.Empty(t, byhand.In(p.Image()))
}

// A restore removes a client that is newer than its archive, together with a lockout from during the upload.
func TestRestoreRecordsALockoutFromDuringItsUpload(t *testing.T) {
	p := newPipeline(t)
	archive := p.Image()
	require.NoError(t, p.apply())

	p.duringRestore = func() {
		p.duringRestore = func() {}
		p.updateWeb(`{"enabled": false}`)
		require.NoError(t, p.apply(), "the apply during the restore")
	}
	require.NoError(t, p.restoreAll(archive))

	require.ErrorIs(t, p.apply(), store.ErrRefused, "the apply that creates the client again")
}
