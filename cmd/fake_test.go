package cmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/history"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// fake is a cluster of documents that never change, and answers that a test sets.
type fake struct {
	mu       sync.Mutex
	requests []mutation.Request
	gets     []cluster.GetRequest
	lists    []cluster.ListRequest
	dialled  [][]string
	as       *pki.Credentials // of the last dial
	hint     string           // how to log in anew, as it was told then
	other    string           // the node of the machine, as it was told then
	renew    func(csr []byte) (*cluster.Enrolment, error)
	renewals int
	closed   int

	docs   map[string]string // by the string of their Ref
	next   string            // Continue of lists
	ageMS  int64
	write  func(context.Context, *mutation.Request) (*mutation.Answer, error)
	fail   error // of every read
	status *cluster.Status
	health *cluster.HealthAnswer

	changes []history.Change // on record
	applied cluster.Applied
	applies []cluster.ApplyRequest
	wanted  []plan.Wanted // of the last apply
	sizes   []int         // manifests of each apply

	archive      []byte
	manifest     snapshot.Manifest
	restored     []byte
	restores     *cluster.RestoreAnswer // nil: one that adds and removes something
	restore      cluster.RestoreRequest
	members      int // 0: 2
	removed      string
	removing     cluster.RemoveRequest
	canLose      int
	autoremoving cluster.AutoremoveRequest
	exports      []cluster.ExportRequest
	check        *cluster.CheckReport
	checked      []cluster.CheckRequest
	request      *cluster.RequestState
	asked        []cluster.RequestQuery
	audit        func(cluster.AuditRequest) (*cluster.AuditAnswer, error)
	chains       map[string]*cluster.AuditCheckAnswer // by node id
	tokens       []cluster.TokenRequest
	token        *cluster.ChangedToken
	listed       []cluster.Token
	revoked      []string
	rekey        []cluster.Rekeyed // one answer after the other; the last one ends it

	transfers   []cluster.TransferRequest
	transferred *cluster.Transferred

	certs       []cluster.CertInfo
	certRevoked string
	rotated     []cluster.RotateRequest
	authorities []cluster.Authorities // what a roll-over comes to, one by one
}

func (f *fake) CheckSecret(_ context.Context, args cluster.SecretRequest) (*cluster.SecretAnswer, error) {
	return &cluster.SecretAnswer{Good: args.Secret == "known", ID: "s1"}, f.fail
}

func (f *fake) CheckKeys(_ context.Context, args cluster.KeyCheckRequest) (*cluster.KeyCheck, error) {
	return &cluster.KeyCheck{Tenant: args.Tenant}, nil
}

func (f *fake) Check(_ context.Context, args cluster.CheckRequest) (*cluster.CheckReport, error) {
	f.checked = append(f.checked, args)
	return f.check, f.fail
}

func (f *fake) Request(_ context.Context, args cluster.RequestQuery) (*cluster.RequestState, error) {
	f.asked = append(f.asked, args)
	return f.request, f.fail
}

func (f *fake) CreateToken(_ context.Context, args cluster.TokenRequest) (*cluster.ChangedToken, error) {
	f.tokens = append(f.tokens, args)
	return f.token, f.fail
}

func (f *fake) ListTokens(context.Context, cluster.ReadOptions) (*cluster.TokenList, error) {
	return &cluster.TokenList{ReadInfo: cluster.ReadInfo{Index: 12}, Items: f.listed}, f.fail
}

func (f *fake) RevokeToken(_ context.Context, id string) (*cluster.ChangedToken, error) {
	f.revoked = append(f.revoked, id)
	return f.token, f.fail
}

func (f *fake) Renew(_ context.Context, csr []byte) (*cluster.Enrolment, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.renewals++
	return f.renew(csr)
}

func (f *fake) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed++
	return nil
}

func (f *fake) Write(ctx context.Context, req *mutation.Request) (*mutation.Answer, error) {
	f.mu.Lock()
	f.requests = append(f.requests, *req)
	f.mu.Unlock()
	if f.write != nil {
		return f.write(ctx, req)
	}
	name := req.Op[:strings.Index(string(req.Op), ".")]
	ref := store.Ref{Kind: string(name), Tenant: req.Tenant, Name: req.Name}
	if name == "key" {
		ref = store.Ref{Kind: "keyset", Tenant: req.Tenant, Name: req.Tenant}
	}
	ans := &mutation.Answer{Outcome: mutation.OutcomeOf(req.Op), Name: objectName(ref), Index: 12, Revision: 7, Published: true, DryRun: req.DryRun}
	if ans.Outcome == mutation.Deleted {
		ans.Deleted = []string{ans.Name}
	} else {
		ans.Document = json.RawMessage(f.docs[ans.Name])
	}
	return ans, nil
}

func (f *fake) Get(ctx context.Context, a cluster.GetRequest) (*cluster.GetAnswer, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.gets = append(f.gets, a)
	if f.fail != nil {
		return nil, f.fail
	}
	ref := store.Ref{Kind: a.Kind, Tenant: a.Tenant, Name: a.Name}
	if a.Name == "" {
		ref.Name = a.Tenant
	}
	if _, ok := f.docs["tenant/"+a.Tenant]; !ok && a.Tenant != store.GlobalOwner {
		return nil, store.NotFound(store.Ref{Kind: "tenant", Tenant: a.Tenant, Name: a.Tenant})
	}
	doc, ok := f.docs[objectName(ref)]
	if !ok {
		return nil, store.NotFound(ref)
	}
	return &cluster.GetAnswer{ReadInfo: cluster.ReadInfo{Index: 12, Node: "n1", AgeMS: f.ageMS}, Document: json.RawMessage(doc)}, nil
}

func (f *fake) List(ctx context.Context, a cluster.ListRequest) (*cluster.ListAnswer, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lists = append(f.lists, a)
	if f.fail != nil {
		return nil, f.fail
	}
	r := &cluster.ListAnswer{ReadInfo: cluster.ReadInfo{Index: 12, Node: "n1", AgeMS: f.ageMS}, Continue: f.next}
	var names []string
	for name := range f.docs {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		if ref, err := store.ParseRef(name); err == nil && ref.Kind == a.Kind && (a.Kind == "tenant" || ref.Tenant == a.Tenant) {
			r.Items = append(r.Items, json.RawMessage(f.docs[name]))
		}
	}
	return r, nil
}

func (f *fake) State(ctx context.Context, a cluster.StateRequest) (*cluster.StateAnswer, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.fail != nil {
		return nil, f.fail
	}

	r := &cluster.StateAnswer{ReadInfo: cluster.ReadInfo{Index: 12, Node: "n1", AgeMS: f.ageMS}}
	for _, kind := range a.Kinds {
		for _, name := range slices.Sorted(maps.Keys(f.docs)) {
			ref, err := store.ParseRef(name)
			if err == nil && ref.Kind == kind && (len(a.Tenants) == 0 || slices.Contains(a.Tenants, ref.Tenant)) {
				r.Items = append(r.Items, cluster.StateItem{Document: json.RawMessage(f.docs[name])})
			}
		}
	}
	return r, nil
}

func (f *fake) Status(context.Context) (*cluster.Status, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.status == nil {
		return &cluster.Status{}, f.fail
	}
	return f.status, f.fail
}

func (f *fake) Health(context.Context, bool) (*cluster.HealthAnswer, error) { return f.health, f.fail }

func (f *fake) Transfer(_ context.Context, a cluster.TransferRequest) (*cluster.Transferred, error) {
	f.transfers = append(f.transfers, a)
	return f.transferred, f.fail
}

func (f *fake) Remove(_ context.Context, a cluster.RemoveRequest) (*cluster.RemoveAnswer, error) {
	f.removed, f.removing = a.Name, a
	return &cluster.RemoveAnswer{Removed: cluster.MemberName{Name: a.Name}, Votes: f.votes(2)}, f.fail
}

// votes are what is left, nil if canLose says that nobody knows.
func (f *fake) votes(voters int) *cluster.Votes {
	if f.canLose < 0 {
		return nil
	}
	return &cluster.Votes{Voters: voters, CanLose: f.canLose}
}

func (f *fake) Roster(context.Context) (*cluster.Roster, error) {
	members := []cluster.Member{{Name: "n1", ID: "id-1"}, {Name: "n3", ID: "id-3"}, {Name: "n4", ID: "id-4"}}
	return &cluster.Roster{Index: 7, Decided: 3, Members: members[:cmp.Or(f.members, 2)]}, f.fail
}

func (f *fake) Promote(_ context.Context, a cluster.MemberRef) (*cluster.PromoteAnswer, error) {
	return &cluster.PromoteAnswer{Promoted: cluster.MemberName{Name: a.Name}, Votes: cluster.Votes{Voters: 4, CanLose: 1}, Changed: a.Name == "n4"}, f.fail
}

func (f *fake) Leave(context.Context, cluster.LeaveRequest) (*cluster.RemoveAnswer, error) {
	return &cluster.RemoveAnswer{Removed: cluster.MemberName{Name: "n1"}, Votes: f.votes(3)}, f.fail
}

func (f *fake) Policy(context.Context, cluster.PolicyRequest) (*cluster.PolicyAnswer, error) {
	return &cluster.PolicyAnswer{Policy: cluster.Policy{KeyImport: cluster.KeyImportOperators}}, nil
}

func (f *fake) SetAutoremove(_ context.Context, a cluster.AutoremoveRequest) (*cluster.AutoremoveAnswer, error) {
	f.autoremoving = a
	r := &cluster.AutoremoveAnswer{Index: 12}
	if a.Set != nil {
		r.Autoremove = *a.Set
	}
	return r, f.fail
}

func (f *fake) Certs(context.Context, cluster.ReadOptions) (*cluster.CertList, error) {
	return &cluster.CertList{ReadInfo: cluster.ReadInfo{Index: 12, Node: "n1"}, Items: f.certs}, f.fail
}

func (f *fake) Revoke(_ context.Context, a cluster.RevokeRequest) (*cluster.RevokeAnswer, error) {
	f.certRevoked = a.Serial
	return &cluster.RevokeAnswer{Certificate: cluster.CertInfo{Serial: a.Serial, Role: "operator", Name: "ana", Revoked: true, State: cluster.CertRevoked}, Index: 12}, f.fail
}

func (f *fake) Rotate(_ context.Context, a cluster.RotateRequest) (*cluster.Authorities, error) {
	f.rotated = append(f.rotated, a)
	if len(f.authorities) > 1 {
		defer func() { f.authorities = f.authorities[1:] }()
	}
	if f.fail != nil {
		return nil, f.fail
	}
	return &f.authorities[0], nil
}

func (f *fake) Export(_ context.Context, a cluster.ExportRequest) (*cluster.ExportAnswer, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.exports = append(f.exports, a)
	if f.fail != nil {
		return nil, f.fail
	}
	return &cluster.ExportAnswer{Tenant: a.Tenant, KID: cmp.Or(a.KID, "k1"), Index: 12, Key: []byte(privateKey)}, nil
}

// privateKey stands for one.
const privateKey = "{\"d\":\"PRIVATE\"}\n"

func (f *fake) Rekey(_ context.Context, tell func(*cluster.Rekeyed)) (*cluster.Rekeyed, error) {
	for i := range f.rekey {
		if f.rekey[i].Done {
			return &f.rekey[i], nil
		}
		tell(&f.rekey[i])
	}
	return nil, store.Errorf(store.CodeUnavailable, "not rolled over yet")
}

func (f *fake) Snapshot(_ context.Context, w io.Writer) (*snapshot.Manifest, error) {
	if _, err := w.Write(f.archive); err != nil {
		return nil, err
	}
	return &f.manifest, f.fail
}

func (f *fake) AuthenticateArchive(context.Context, snapshot.Proof) (*cluster.Origin, error) {
	return &cluster.Origin{Authenticity: snapshot.Unauthenticated, Reason: "the fake has no key"}, f.fail
}

func (f *fake) Archives(context.Context, cluster.ArchivesRequest) (*cluster.ArchiveList, error) {
	return &cluster.ArchiveList{}, f.fail
}

// checked marks the answer to a restore as that of a current node.
var checked = cluster.SideEffects{RevocationsChecked: true}

func (f *fake) Restore(_ context.Context, r io.Reader, a cluster.RestoreRequest) (*cluster.RestoreAnswer, error) {
	f.restore = a
	b, err := io.ReadAll(r)
	if !a.DryRun {
		f.restored = b
	}
	if f.fail != nil {
		err = f.fail
	}
	if f.restores != nil {
		return f.restores, err
	}
	return &cluster.RestoreAnswer{FormatVersion: "1.0", Kind: "restore", ChangedTotal: 2, SideEffects: checked,
		Difference: &cluster.Difference{Added: 1, Removed: 1, Before: store.Counts{Tenants: 1, Clients: 3}, After: store.Counts{Tenants: 12, Clients: 1904}},
		Changes:    []cluster.Change{{Op: "+", Name: "client/acme/web"}, {Op: "-", Name: "scope/acme/admin"}},
		Revision:   4711, Published: true, DryRun: a.DryRun}, err
}

// world is where a command line is tried out.
type world struct {
	*fake
	env      map[string]string
	stdin    string
	terminal bool // all three streams are
	columns  int  // of that terminal; 0: not known
	enrol    func(context.Context, []string, pki.Token, cluster.EnrolRequest) (*cluster.Enrolment, error)
	out      io.Writer
	ctx      context.Context
}

// newWorld has a tenant acme with a client, a scope and keys.
func newWorld() *world {
	return &world{ctx: context.Background(), env: map[string]string{}, fake: &fake{docs: map[string]string{
		"tenant/acme":            `{"format_version":"1.0","kind":"tenant","slug":"acme","display_name":"Acme","state":"active","issuer":"","token_policy":{"access_token_ttl":"15m"},"contacts":["a@acme.example","b@acme.example"],"labels":{"env":"prod"},"revision":7,"created_at":"2026-01-01T00:00:00Z","updated_at":"2026-01-02T00:00:00Z","updated_by":"unix/0"}`,
		"tenant/globex":          `{"format_version":"1.0","kind":"tenant","slug":"globex","display_name":"","state":"suspended","issuer":"https://id.globex.example","labels":{},"revision":9,"created_at":"2026-02-10T21:00:00Z","updated_at":"2026-02-10T21:00:00Z","updated_by":"unix/0"}`,
		"client/acme/batch":      `{"format_version":"1.0","kind":"client","tenant":"acme","client_id":"batch","enabled":false,"token_endpoint_auth_method":"client_secret_basic","redirect_uris":[],"scopes":["a","b","c"],"secrets":[{"id":"s1","state":"active","hint":"...k1Aa","created_at":"2026-02-10T00:00:00Z","expires_at":null}],"revision":3,"created_at":"2026-01-01T00:00:00Z"}`,
		"client/acme/web":        `{"format_version":"1.0","kind":"client","tenant":"acme","client_id":"web","enabled":true,"token_endpoint_auth_method":"none","redirect_uris":["https://a/1","https://a/2"],"scopes":["a","b","c","d","e"],"secrets":[],"revision":4,"created_at":"2026-02-10T21:00:00Z"}`,
		"scope/acme/orders:read": `{"format_version":"1.0","kind":"scope","tenant":"acme","name":"orders:read","claims":["tier"],"system":false,"default":true,"consent":"required","created_at":"2026-02-10T21:00:00Z"}`,
		"keyset/acme":            `{"format_version":"1.0","kind":"keyset","tenant":"acme","keys":[{"kid":"k1","alg":"EdDSA","state":"active","public_jwk":{"kty":"OKP"},"private_key":{"ciphertext":"SEALED"},"created_at":"2026-02-10T21:00:00Z"},{"kid":"k0","alg":"EdDSA","state":"retiring","public_jwk":{"kty":"OKP"},"created_at":"2026-01-01T00:00:00Z","verify_until":"2026-02-12T00:00:00Z"}]}`,
		"jwks/acme":              `{"keys":[{"kty":"OKP","kid":"k1"}]}`,
	}}}
}

// noon is the now of all tests.
var noon = time.Date(2026, time.February, 11, 0, 0, 0, 0, time.UTC)

type result struct {
	code     int
	out, err string
}

func (w *world) run(args ...string) result { return w.with(nil, args...) }

// with is run in a world that change has changed.
func (w *world) with(change func(*cli.Env), args ...string) result {
	var out, err bytes.Buffer
	env := &cli.Env{
		In: strings.NewReader(w.stdin), Out: &out, Err: &err,
		InTerminal: w.terminal, OutTerminal: w.terminal, Columns: func() int { return w.columns }, ErrTerminal: w.terminal,
		Getenv: func(name string) string {
			value, set := w.env[name]
			if !set && name == "XDG_STATE_HOME" && w.env["HOME"] == "" {
				return "/home/u/.local/state" // where the local node is
			}
			return value
		},
		Now:   func() time.Time { return noon },
		Enrol: w.enrol,
		Dial: func(o rpc.Options) cli.Cluster {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.dialled = append(w.dialled, o.Servers)
			w.as, w.hint, w.other = o.Credentials, o.Login, o.OtherNode
			return w.fake
		},
	}
	if w.out != nil {
		env.Out = w.out
	}
	if change != nil {
		change(env)
	}
	code := run(w.ctx, env, args)
	return result{code, out.String(), err.String()}
}

// want compares all three at once: what a script and a person see.
func (r result) want(t *testing.T, code int, out, err string) {
	t.Helper()
	if r.code != code || r.out != out || r.err != err {
		t.Errorf("got exit %d\n--- stdout\n%s--- stderr\n%s--- want exit %d\n--- stdout\n%s--- stderr\n%s", r.code, r.out, r.err, code, out, err)
	}
}

func (f *fake) History(_ context.Context, a cluster.HistoryRequest) (*cluster.HistoryAnswer, error) {
	page := history.Page{Changes: []history.Change{}}
	revision := uint64(0)
	for _, c := range f.changes {
		revision = c.Revision
		if c.Revision > a.After.Revision {
			page.Changes = append(page.Changes, c)
		}
	}
	return &cluster.HistoryAnswer{Page: page, ReadInfo: cluster.ReadInfo{Revision: revision}}, f.fail
}

func (f *fake) Audit(_ context.Context, a cluster.AuditRequest) (*cluster.AuditAnswer, error) {
	if f.audit == nil {
		return &cluster.AuditAnswer{}, f.fail
	}
	return f.audit(a)
}

func (f *fake) AuditCheck(_ context.Context, a cluster.AuditCheckRequest) (*cluster.AuditCheckAnswer, error) {
	return f.chains[a.Node], f.fail
}

// Apply answers with what the test has put into applied.
func (f *fake) Apply(_ context.Context, wanted []plan.Wanted, args cluster.ApplyRequest) (*cluster.Applied, error) {
	f.applies = append(f.applies, args)
	f.wanted = wanted
	f.sizes = append(f.sizes, len(wanted))
	if f.fail != nil {
		return nil, f.fail
	}
	answer := f.applied
	answer.DryRun, answer.Checked = args.DryRun, args.Check
	return &answer, nil
}
