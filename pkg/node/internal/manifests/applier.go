package manifests

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/complete"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/node/internal/restore"
	"github.com/cpctl/cpctl/pkg/node/internal/staging"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// Operation is the name by which the state remembers that manifests were applied.
const Operation = "apply"

const (
	// maxPlans bounds how often a change is planned again because others changed one of its documents.
	maxPlans = 16

	// maxInline is how many bytes of documents a command takes. More go into the stage. In
	// the JSON of a command they are a third longer.
	maxInline = 128 << 10

	// maxListed bounds how many clients without a secret an error lists, and maxRecorded the
	// faults of a refusal that is put on record.
	maxListed   = 1000
	maxRecorded = 100

	// patience is how long an apply waits for the stage.
	patience = time.Minute
)

// level is what sys.change needs of the cluster's rules.
const level = 2

// Options are what an applier needs of its node.
type Options struct {
	Node    core.Node
	Keys    restore.Keys
	Gate    *propose.WriterGate // shut while a restore commits
	Turn    *staging.Turn       // to use the stage
	Levels  core.Levels
	Clock   func() store.Time                          // of the cluster; command time may be ahead of it
	HasRoom func() error                               // whether a majority has disk space for a change
	Save    func(*store.Image) (*cluster.Saved, error) // keeps the state as it is before a restore
	Log     *slog.Logger

	Deletions *restore.Deletions // keeps an archive before tenants are deleted
}

// Applier applies manifests while its node leads.
type Applier struct {
	Options
	hashes *hashes
}

// New returns the applier of a node.
func New(o Options) *Applier { return &Applier{Options: o, hashes: newHashes()} }

// request is an apply on its way.
type request struct {
	*cluster.ApplyRequest
	wanted []plan.Wanted
	by     access.Actor
	digest store.RequestDigest
	made   *made
	saved  *cluster.Saved // the state before a restore
	need   complete.Need  // of the newest plan

	forgets bool // the cluster cannot take the level at which it remembers secrets that have ended

	// effects describes what the request has done to the level of the cluster, over all its plans.
	effects cluster.SideEffects

	timeSet *store.Doc // on record when the request came

	boundUID string          // of the tenant to which the caller is bound, when the request came
	tenants  tenantUIDs      // of the newest plan
	replaced map[string]bool // slugs of the tenants that the newest plan replaces
}

// Apply brings the state to what manifests want. Only the leader does it.
//
// The errors are as those of a write: a refusal that lists the faults of all documents, unavailable when
// certainly nothing was changed, unknown_outcome otherwise.
func (a *Applier) Apply(ctx context.Context, req *cluster.ApplyRequest, wanted []plan.Wanted, by access.Actor) (*cluster.Applied, error) {
	// 1. Who may ask for this.
	if _, err := a.Node.Lead(ctx); err != nil {
		return nil, err
	}
	if err := store.CheckRequestID(req.RequestID); err != nil {
		return nil, store.Errorf(store.CodeInvalid, "%v", err)
	}
	if req.Undo == 0 {
		if err := store.CheckOwner(req.Owner); err != nil {
			return nil, err
		}
	}
	boundUID := a.Node.Image().TenantUID(by.Tenant) // before the authorization, which then covers this tenant
	if err := a.mayAsk(req, wanted, by); err != nil {
		return nil, err
	}

	// 2. Everything is compared with a state that is no older than the request.
	if err := a.Node.ConfirmLeadership(ctx); err != nil {
		return nil, err
	}

	if req.Restore {
		if err := a.checkArchivedKeys(wanted); err != nil {
			return nil, err
		}
	}

	key, err := a.Keys.RequestKey(a.Node.Image())
	if err != nil {
		return nil, err
	}
	r := &request{ApplyRequest: req, wanted: compacted(wanted), by: by, boundUID: boundUID, made: a.newMade(ctx, key, by, req.DryRun && !req.HashSecrets), timeSet: a.Node.Image().Get(applier.TimePath)}
	r.digest = digestOf(req, r.wanted, key)
	if record := a.Node.Image().Request(req.RequestID); record != nil && record.Digest != r.digest {
		r.digest = digestOf(req, wanted, key) // earlier versions digested the whitespace, too
	}

	// 3. It is planned again until no document changes under it.
	for range maxPlans {
		answer, stale, err := a.try(ctx, r)
		if answer != nil && answer.Replayed && req.PruneTenants {
			answer.Saved = a.Deletions.Find(req.RequestID)
		}
		if !stale {
			return answer, err
		}
	}
	return nil, store.Errorf(store.CodeConflict, "documents changed %d times while the manifests were applied", maxPlans).
		WithHint("nothing was changed by it; try again")
}

// mayAsk checks who asks before anything is looked at. What a caller may change is checked
// once it is known what changes.
func (a *Applier) mayAsk(req *cluster.ApplyRequest, wanted []plan.Wanted, by access.Actor) error {
	// A difference tells whether a client has a secret that was sent, which is not for readers.
	secrets := slices.ContainsFunc(wanted, func(w plan.Wanted) bool { return w.NamesSecret() })
	archived := slices.ContainsFunc(wanted, func(w plan.Wanted) bool { return w.Archived != nil })
	action := access.Write
	switch {
	case archived != req.Restore:
		return store.Errorf(store.CodeInvalid, "archived documents are for a restore, and manifests are not")
	case archived: // whole documents decide on everything in them
		return a.Node.Authorize(by, access.Restore, "")
	case req.DryRun && !secrets && (!req.Check || onlyReads(by)):
		action = access.Read
	}

	asked := map[string]bool{}
	for i := range wanted {
		slug := wanted[i].Tenant
		if asked[slug] {
			continue
		}
		asked[slug] = true
		if err := a.Node.Authorize(by, action, slug); err != nil {
			return err
		}
	}
	if req.PruneTenants {
		return a.Node.Authorize(by, action, "")
	}
	return nil
}

// onlyReads reports whether a caller may change nothing at all. The rights of the operator who will apply the
// manifests are not known then.
func onlyReads(by access.Actor) bool { return access.Check(by, access.Write, by.Tenant) != nil }

// keepsTenants reports whether the caller, or the operator for whom a reader compares, may not
// change tenants.
func (a *Applier) keepsTenants(by access.Actor) bool {
	if onlyReads(by) {
		by.Role = access.Operator
	}
	return access.Check(by, access.Tenants, "") != nil
}

// checkArchivedKeys refuses signing keys and secrets of an archive that this cluster cannot
// open.
func (a *Applier) checkArchivedKeys(wanted []plan.Wanted) error {
	tx := store.NewImage().Begin()
	for i := range wanted {
		w := &wanted[i]
		if w.Kind != "keyset" && len(store.SettingSecrets(w.Manifest)) == 0 {
			continue
		}
		doc, err := complete.Stored(w.Ref(), w.Manifest)
		if err != nil {
			return store.Errorf(store.CodeInvalid, "%s is no %s", w.Ref(), w.Kind)
		}
		if err := tx.Load(w.Ref().Path(), store.Encode(doc)); err != nil {
			return store.Errorf(store.CodeInvalid, "%v", err)
		}
	}
	sealed, _ := tx.Freeze(0, 0)
	return a.Keys.CheckArchive(sealed)
}

// sealed returns the manifests with the secrets in their settings sealed.
func (a *Applier) sealed(img *store.Image, r *request) ([]plan.Wanted, error) {
	if !slices.ContainsFunc(r.wanted, func(w plan.Wanted) bool { return len(store.SecretTexts(w.Manifest)) > 0 }) {
		return r.wanted, nil
	}
	key, err := a.Keys.SealingKey(img)
	if err != nil {
		return nil, err
	}

	wanted := slices.Clone(r.wanted)
	for i := range wanted {
		w := &wanted[i]
		w.Manifest, err = complete.SealSettings(w.Ref(), w.Manifest, img.Get(w.Ref().Path()), key)
		if err != nil {
			return nil, err
		}
	}
	return wanted, nil
}

// errTimeSet is the answer to a request whose age was measured by another command time.
var errTimeSet = propose.NotProposed("the time of the cluster was set back in the meantime")

// try plans the change for the newest state and carries it out. stale says that it had no
// effect, because others changed one of its documents.
func (a *Applier) try(ctx context.Context, r *request) (answer *cluster.Applied, stale bool, err error) {
	// 1. The request may have been carried out before.
	img := a.Node.Image()
	if img.Get(applier.TimePath) != r.timeSet {
		return nil, false, errTimeSet
	}
	if img.TenantUID(r.by.Tenant) != r.boundUID {
		return nil, false, applier.FormerTenant(r.by.String(), r.by.Tenant)
	}
	now := a.Node.Now()
	command := r.command(img, now)
	if known := applier.Remembered(img, command); known != nil {
		answer, err = answerRepeated(known)
		return answer, false, err
	}

	// 2. What changes.
	r.made.now = complete.Real(now, a.Clock())
	r.Brief = r.Fingerprint != "" && !r.DryRun // the caller has seen the difference
	r.KeepTenants = a.keepsTenants(r.by)
	wanted, err := a.sealed(img, r)
	if err != nil {
		return nil, false, err
	}
	p, err := plan.New(img, wanted, r.Options, r.made)
	if err != nil {
		return nil, false, a.refuse(ctx, r, withFaultsOfState(img, p, command, err))
	}

	answer = cluster.AppliedBy(p)
	answer.DryRun = r.DryRun
	answer.Checked = r.DryRun && r.Check
	answer.Index = img.Index
	answer.Revision = img.Revision()
	r.replaced = r.replacedTenants(img)
	answer.SetLists(p.StillRevoked, nil, r.revokedAccess(img, a.Clock()).Fields())
	answer.RevocationsChecked = r.Restore
	answer.SetInherited(slices.Sorted(maps.Keys(r.replaced)))
	if r.Fingerprint != "" && r.Fingerprint != answer.Fingerprint {
		return nil, false, a.refuse(ctx, r, store.Errorf(store.CodeConflict, "the difference is another one by now than the one that was shown; nothing was changed").
			WithHint("look at it again with cpctl diff, and make a new plan if you had one"))
	}
	if len(p.Objects) == 0 {
		return answer, false, nil
	}
	err = a.check(img, r, p, command)
	if r.DryRun && r.Check {
		if err == nil {
			err = a.checkCluster(ctx, r, p, img)
		}
		if ctx.Err() == nil && errors.As(err, &answer.Refused) { // the caller still sees the difference
			err = nil
		}
	}
	if err != nil {
		return nil, false, a.refuse(ctx, r, err)
	}
	answer.RaisedLevel, answer.RevocationUnrecorded = r.effects.RaisedLevel, r.effects.RevocationUnrecorded
	if r.DryRun {
		return answer, false, nil
	}

	// 3. What a higher level of rules has is planned at that level.
	raised, err := a.reachLevel(ctx, r, p, img)
	if err != nil || raised {
		return nil, raised, err
	}
	answer.RevocationUnrecorded = r.effects.RevocationUnrecorded

	// 4. All at once.
	if r.Planned != nil {
		r.Planned(answer.Objects)
	}
	if r.Restore && r.saved == nil {
		r.saved, err = a.Save(img)
		if err != nil {
			return nil, false, err
		}
	}
	answer.Saved = r.saved
	if !r.Restore {
		answer.Saved, answer.NotSaved = a.Deletions.Save(img, r.RequestID, deletedTenants(p))
	}
	outcome, err := a.carryOut(ctx, r, p, img)
	switch {
	case err != nil:
		return nil, false, err
	case outcome.Err == errIssuerTaken, outcome.Err == errTenantReplaced:
		return nil, true, nil
	case outcome.Err != nil:
		return nil, false, outcome.Err
	case outcome.Result.Replayed != nil:
		answer, err = answerRepeated(&outcome.Result)
		return answer, false, err
	case outcome.Result.Stale:
		return nil, true, nil
	case outcome.Result.Refusal != nil:
		return nil, false, outcome.Result.Refusal
	}

	answer.Index = outcome.Index
	answer.Revision = outcome.Result.Revision
	a.Log.Info("manifests were applied", "objects", len(p.Objects), "revision", answer.Revision, "owner", r.Owner, "actor", r.by.String())
	return answer, false, nil
}

// deletedTenants returns the slugs of the tenants that a plan deletes.
func deletedTenants(p *plan.Plan) (slugs []string) {
	for i := range p.Objects {
		if slug, ok := strings.CutPrefix(p.Objects[i].Name, "tenant/"); ok && p.Objects[i].Action == plan.Delete {
			slugs = append(slugs, slug)
		}
	}
	return slugs
}

// check refuses a plan that the caller may not carry out, or that applying would refuse.
func (a *Applier) check(img *store.Image, r *request, p *plan.Plan, command *mutation.Command) error {
	asked := map[store.Ref]bool{}
	for i := range p.Objects {
		ref, err := store.ParseRef(p.Objects[i].Name)
		if err != nil {
			return err
		}
		ref.Name = "" // rights are those on a tenant and its contents
		if asked[ref] {
			continue
		}
		asked[ref] = true

		action := access.Write
		if ref.Kind == "tenant" {
			action = access.Tenants
		}
		if r.DryRun && (!r.Check || onlyReads(r.by)) {
			action = access.Read
		}
		if err := a.Node.Authorize(r.by, action, ref.Tenant); err != nil {
			return err
		}
	}

	if err := r.accept(img, p); err != nil {
		return err
	}
	if err := r.checkIssuers(img, complete.IssuersOf(p.Documents())); err != nil {
		return err
	}
	if !r.DryRun || r.Check {
		if err := checkDeletes(p.Count(plan.Delete), r.MaxDeletes); err != nil {
			return err
		}
		if r.Undo == 0 { // a client that was deleted comes back without its secrets
			if err := r.needSecrets(p); err != nil {
				return err
			}
		}
	}

	if r.Brief { // a large change is judged once before it is staged, and once when it is applied
		return nil
	}
	if refusal := refusalOf(img, p, command); refusal != nil {
		return refusal
	}
	return nil
}

// checkDeletes refuses to delete more objects than the caller allows.
func checkDeletes(deleted, most int) error {
	if most < 0 || deleted <= most {
		return nil
	}
	objects := "1 object"
	if deleted > 1 {
		objects = fmt.Sprintf("%d objects", deleted)
	}
	return store.Errorf(store.CodeRefused, "%s would be deleted, and at most %d may be; nothing was changed", objects, most).
		WithHint("look at them with cpctl diff, then allow them with %s%d", errtext.MaxDeletesFlag, deleted)
}

const missingSecret = "is missing: " + errtext.SecretAdvice

// needSecrets returns an error with the clients that authenticate with a secret and have
// none, nil if there are none.
func (r *request) needSecrets(p *plan.Plan) error {
	follows := map[string]bool{}
	for i := range r.wanted {
		if w := &r.wanted[i]; r.DryRun && w.SecretFollows {
			follows[w.Ref().String()] = true
		}
	}

	var missing []store.Field
	for i := range p.Objects {
		if o := &p.Objects[i]; o.NeedsSecret && !follows[o.Name] && len(missing) < maxListed {
			missing = append(missing, store.Field{Object: o.Name, Path: "client_secret", Message: missingSecret})
		}
	}
	if missing == nil {
		return nil
	}
	return store.Invalid("the change", missing)
}

// refusalOf returns why applying would refuse a plan, nil if it would not.
func refusalOf(img *store.Image, p *plan.Plan, command *mutation.Command) *store.Error {
	return applier.CheckDocuments(img, command, p.Documents())
}

// withFaultsOfState adds to the faults of some manifests those that only the state can tell
// of the others, so that all of them are named at once.
func withFaultsOfState(img *store.Image, p *plan.Plan, command *mutation.Command, err error) error {
	var invalid *store.Error
	if p == nil || !errors.As(err, &invalid) || invalid.Code != store.CodeInvalid {
		return err
	}
	if more := refusalOf(img, p, command); more != nil {
		invalid.Fields = append(invalid.Fields, more.Fields...)
	}
	return invalid
}

// refuse returns a refusal. If the request was sent before, the refusal becomes the answer
// to every attempt: one that is still on its way must not be carried out after its caller
// was told otherwise.
func (a *Applier) refuse(ctx context.Context, r *request, err error) error {
	var refusal *store.Error
	if r.DryRun || !r.Again || !errors.As(err, &refusal) || refusal.Code == store.CodeUnavailable {
		return err
	}

	recorded := *refusal
	recorded.Fields = recorded.Fields[:min(len(recorded.Fields), maxRecorded)]
	change, changeErr := records.Change(mutation.SysAnswer, mutation.Answered{Refusal: &recorded})
	if changeErr != nil {
		return changeErr
	}
	outcome := a.Node.Propose(ctx, func(now store.Time) (*mutation.Command, error) {
		img := a.Node.Image()
		command := r.command(img, now)
		command.Mutations = []mutation.Mutation{change}
		return command, nil
	})
	if outcome.Err != nil {
		return outcome.Err
	}
	return err
}

// accept judges the documents of a plan, and notes which level of rules they need. A restore can
// bring back those that no request could bring in.
func (r *request) accept(img *store.Image, p *plan.Plan) error {
	need, err := complete.Accept(img, p.Documents())
	if err != nil && !r.Restore {
		return err
	}
	if err != nil && need.Level < complete.StoredLevel {
		need = complete.Need{Level: complete.StoredLevel, Because: "restoring what no request could bring in"}
	}
	if need.Level < level {
		need = complete.Need{Level: level, Because: "applying manifests"}
	}
	if r.Restore { // the secrets of a client are kept, or are those of another one
		need.Ends = ""
	}
	if level, because := r.revokedAccess(img, r.made.now).Level(); level > need.Level {
		need.Level, need.Because = level, because
	}
	r.need = need
	return nil
}

// command makes the command of the request, without its mutation.
func (r *request) command(img *store.Image, now store.Time) *mutation.Command {
	op := Operation
	if r.Restore {
		op = restore.Operation
	}
	if r.Undo > 0 {
		op = "undo"
	}
	c := &mutation.Command{ID: r.RequestID, Digest: r.digest, Op: op, Actor: r.by.String(), Time: now, Level: complete.Level(img)}
	if !r.NoTime {
		c.Asked = min(now-store.Time(max(r.AgeUS, 0)), now)
	}
	return c
}

// compacted returns the manifests without insignificant whitespace. Forwarding to the leader removes
// it, and a request must be the same whichever node receives it.
func compacted(wanted []plan.Wanted) []plan.Wanted {
	wanted = slices.Clone(wanted)
	var buf bytes.Buffer
	for i := range wanted {
		w := &wanted[i]
		buf.Reset()
		if json.Compact(&buf, w.Manifest) == nil && buf.Len() < len(w.Manifest) { // the plan reports invalid JSON
			w.Manifest = bytes.Clone(buf.Bytes())
		}
	}
	return wanted
}

// digestOf returns the digest by which a repeated request is known: of what was asked for,
// and nothing about the call.
func digestOf(req *cluster.ApplyRequest, wanted []plan.Wanted, key interface{ Write([]byte) [32]byte }) store.RequestDigest {
	sum := sha256.New()
	fmt.Fprintf(sum, "%+v", req.Options)
	for i := range wanted {
		w := &wanted[i]
		for _, part := range [][]byte{[]byte(w.Kind), []byte(w.Tenant), []byte(w.Name), w.Manifest, []byte(strings.Join(w.SecretHashes, " "))} {
			fmt.Fprintf(sum, " %d ", len(part))
			sum.Write(part) // never fails
		}
		if w.Secret != nil {
			fmt.Fprintf(sum, "secret %q", *w.Secret)
		}
	}
	return key.Write(sum.Sum(nil))
}
