package plan

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/revocation"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Wanted is one document as its manifest wants it.
type Wanted struct {
	Kind     string          `json:"kind"` // tenant, client or scope
	Tenant   string          `json:"tenant"`
	Name     string          `json:"name,omitempty"` // client id or scope name
	Manifest json.RawMessage `json:"manifest"`

	// Secret is the secret that the client is to have. Nil: the one that it has.
	Secret *string `json:"secret,omitempty"`

	// Archived is set if the manifest is a whole document from an archive, which is to be
	// there again.
	Archived *Archived `json:"archived,omitempty"`

	// SecretHashes are hashes in place of a secret: of a client that comes from another
	// cluster. The first one becomes active, a second one retires.
	SecretHashes []string `json:"secret_hashes,omitempty"`

	// SecretFollows says in a dry run that the apply will have a secret for the client.
	SecretFollows bool `json:"secret_follows,omitempty"`

	// Expect makes the plan fail with a conflict if the name has passed to another object, or the
	// slug to another tenant. Earlier versions ignore it.
	Expect *Identity `json:"expect,omitempty"`
}

// Identity distinguishes an object from others that had or will have its name.
type Identity struct {
	UID       string `json:"uid,omitempty"`        // empty: the object does not exist
	TenantUID string `json:"tenant_uid,omitempty"` // empty: any tenant
}

// NamesSecret reports whether the manifest has a secret, of the client or in its settings.
func (w *Wanted) NamesSecret() bool {
	return w.Secret != nil || len(w.SecretHashes) > 0 ||
		slices.ContainsFunc(store.SecretTexts(w.Manifest), func(text string) bool { return text != "" })
}

// Ref returns the name of the document.
func (w *Wanted) Ref() store.Ref { return store.Ref{Kind: w.Kind, Tenant: w.Tenant, Name: w.Name} }

// Options say how manifests are applied.
type Options struct {
	Owner    string `json:"owner"`               // of the manifests; "": they are patches, see planner.patch
	TakeOver bool   `json:"take_over,omitempty"` // what another owner has applied is taken from it

	// Prune deletes the clients and scopes that the owner has applied before and the
	// manifests no longer have, in the tenants that the manifests name. PruneTenants
	// deletes tenants likewise, with all that is in them.
	Prune        bool `json:"prune,omitempty"`
	PruneTenants bool `json:"prune_tenants,omitempty"`

	// Replace puts archived documents in the place of objects that were deleted and created
	// again since.
	Replace bool `json:"replace,omitempty"`

	// KeepTenants leaves a tenant alone that has the wanted values: the caller may not
	// change tenants, need not note in them who has applied them, and is told of no others.
	KeepTenants bool `json:"-"`

	// Brief leaves out the fields of the difference, for a caller who has seen them.
	Brief bool `json:"-"`
}

// Source makes what a plan cannot compute. It returns the same for the same document each
// time, so that a plan can be made again. Its methods are called by several goroutines.
type Source interface {
	// Meta returns what the server notes in a document that is new or changed.
	Meta() store.Meta

	// UID returns the id of a new document.
	UID(ref store.Ref) (string, error)

	// Secret returns a secret as it is stored, without its id.
	Secret(ref store.Ref, plain string) (store.Secret, error)

	// HasSecret reports whether a stored secret is this one.
	HasSecret(ref store.Ref, stored store.Secret, plain string) bool
}

// Action says what becomes of an object.
type Action string

// The actions.
const (
	Create Action = "create"
	Update Action = "update"
	Delete Action = "delete"
	Adopt  Action = "adopt" // the object has the wanted values; who has applied them is noted
)

// Field is the difference of one field.
type Field = store.FieldDifference

// Object is an object that a plan changes.
type Object struct {
	Action   Action  `json:"action"`
	Name     string  `json:"name"`               // client/acme/web
	Revision uint64  `json:"revision,omitempty"` // of the document that the plan was made from; 0: there is none
	Fields   []Field `json:"fields,omitempty"`   // the difference

	// NeedsSecret says that the client will authenticate with a secret and has none.
	NeedsSecret bool `json:"needs_secret,omitempty"`

	path    string
	payload []byte // the next document, with both revisions 0; nil if it is deleted
	implied bool   // it comes with its tenant, and no manifest names it
}

// Plan is what becomes of a state.
type Plan struct {
	Objects   []Object // in the order of their paths
	Unchanged int      // wanted documents that are as they are wanted

	// Left names what the owner has applied before and the manifests no longer have, and what
	// stays because it is not pruned: some clients and scopes, then some tenants. LeftTotal
	// counts all of them.
	Left      []string
	LeftTotal int

	// StillRevoked lists the credentials in archived documents that are left out because they
	// were revoked since.
	StillRevoked []store.Field
}

// Named returns the objects without the system scopes that come with a new tenant.
func (p *Plan) Named() []Object {
	return slices.DeleteFunc(slices.Clone(p.Objects), func(o Object) bool { return o.implied })
}

// Count returns how many objects have an action, without those that come with a tenant.
func (p *Plan) Count(a Action) (n int) {
	for i := range p.Objects {
		if p.Objects[i].Action == a && !p.Objects[i].implied {
			n++
		}
	}
	return n
}

// Fingerprint returns a digest of what the plan does to which revision of each object. Two
// plans for the same manifests that have the same one make the same difference.
func (p *Plan) Fingerprint() string {
	h := sha256.New()
	for i := range p.Objects {
		o := &p.Objects[i]
		fmt.Fprintf(h, "%s %s %d\n", o.Action, o.Name, o.Revision)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// Documents returns the documents that take effect together.
func (p *Plan) Documents() []mutation.StageDoc {
	docs := make([]mutation.StageDoc, len(p.Objects))
	for i, o := range p.Objects {
		docs[i] = mutation.StageDoc{Path: o.path, Bytes: o.payload}
	}
	return docs
}

// planner makes one plan.
type planner struct {
	Options
	img     *store.Image
	source  Source
	revoked *revocation.Known
	wanted  map[string]*Wanted   // by path
	initial map[string]store.Doc // the system scopes of new tenants, by path
	plan    *Plan
	faults  []store.Field
}

// An error has to fit into an answer of 1 MiB.
const (
	maxFaults     = 1000
	maxFaultBytes = 512 << 10
)

// New plans how a state follows manifests. An error of CodeInvalid lists the faults of all
// documents, and comes with the plan of the others, by which these can be judged, too.
func New(img *store.Image, wanted []Wanted, o Options, source Source) (*Plan, error) {
	p := &planner{Options: o, img: img, source: source, plan: &Plan{}, wanted: make(map[string]*Wanted, len(wanted))}
	p.revoked = revocation.In(img, source.Meta().UpdatedAt)
	if o.Owner != "" {
		if err := store.CheckOwner(o.Owner); err != nil {
			return nil, err
		}
	}

	// 1. Each document is wanted once, and has a name.
	var tenants []string // their paths
	others := make([]string, 0, len(wanted))
	for i := range wanted {
		w := &wanted[i]
		path, err := pathOf(w)
		switch {
		case err != nil:
			p.fault(w.Ref(), "", "%v", err)
		case p.wanted[path] != nil:
			p.fault(w.Ref(), "", "is given twice")
		case w.Kind == "tenant":
			p.wanted[path] = w
			tenants = append(tenants, path)
		default:
			p.wanted[path] = w
			others = append(others, path)
		}
	}

	// 2. Tenants come first, because a new one brings its system scopes.
	slices.Sort(tenants)
	slices.Sort(others)
	if err := p.followEach(tenants); err != nil {
		return nil, err
	}
	if err := p.followAll(others); err != nil {
		return nil, err
	}

	// 3. What the manifests no longer have.
	if err := p.prune(); err != nil {
		return nil, err
	}
	slices.SortFunc(p.plan.Objects, func(a, b Object) int { return cmp.Compare(a.path, b.path) })
	return p.plan, p.refusal()
}

// pathOf returns the path of a document that can be wanted.
func pathOf(w *Wanted) (string, error) {
	ref := w.Ref()
	switch {
	case ref.Kind == "tenant", ref.Kind == "client", ref.Kind == "scope", ref.Kind == "keyset" && w.Archived != nil:
	default:
		return "", fmt.Errorf("%q is no kind of manifest: it is tenant, client or scope", ref.Kind)
	}

	path := ref.Path()
	_, err := store.ParsePath(path)
	return path, err
}

func (p *planner) fault(ref store.Ref, path, format string, args ...any) {
	if len(p.faults) < maxFaults {
		p.faults = append(p.faults, store.Field{Object: ref.String(), Path: path, Message: fmt.Sprintf(format, args...)})
	}
}

func (p *planner) refusal() error {
	if len(p.faults) == 0 {
		return nil
	}
	size := 0
	for i, f := range p.faults {
		size += len(f.Object) + len(f.Path) + len(f.Message)
		if size > maxFaultBytes {
			p.faults = p.faults[:max(i, 1)]
			break
		}
	}
	return store.Invalid("the change", p.faults)
}

// faultsOf adds the faults of an error about one document. Another error is returned.
func (p *planner) faultsOf(ref store.Ref, err error) error {
	e, ok := err.(*store.Error)
	if !ok || e.Code != store.CodeInvalid {
		return err
	}
	if len(e.Fields) == 0 {
		p.fault(ref, "", "%s", e.Message)
	}
	for _, f := range e.Fields {
		p.fault(ref, f.Path, "%s", f.Message)
	}
	return nil
}
