package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/google/uuid"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/keys"
	"github.com/cpctl/cpctl/cmd/internal/difference"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// The parameters of several routes.
var (
	stale   = parameter{"stale", "boolean", "answer from this node's own state, which may be out of date; needs no leader"}
	one     = []parameter{stale}
	several = []parameter{
		{"labels.", "string", "only those with this label"},
		{"limit", "integer", "at most so many; 0 is as many as fit into an answer"},
		{"continue", "string", "continue after the value that the page before gave"},
		stale,
	}
	followed = []parameter{
		{"cursor", "string", "continue after the line with this cursor; now: with the next change; without it, begin with all objects"},
		{"tenant", "string", "only what belongs to this tenant"},
		{"object", "string", "only this object, such as client/acme/web"},
	}
	compared = []parameter{
		{"owner", "string", "who applies; what another owner has applied is refused"},
		{"take_over", "boolean", "take over what another owner has applied"},
		{"prune", "boolean", "delete clients and scopes that this owner applied before and the manifests no longer have, in their tenants"},
		{"prune_tenants", "boolean", "delete tenants likewise, with all that is in them"},
		{"max_deletes", "integer", "refuse to delete more objects, what a tenant takes with it included; 10 without it"},
	}
	applied = append(slices.Clip(compared),
		parameter{"fingerprint", "string", "that of a difference: if it would be another one by now, nothing is changed"})
)

// routes are all there is below /v1.
var routes = []route{
	{"GET /v1/tenants", "listTenants", "List tenants", listOf("tenant"), several, "", "tenant_list"},
	{"GET /v1/tenants/{tenant}", "getTenant", "Get a tenant", getOf("tenant"), one, "", "tenant"},
	{"GET /v1/tenants/{tenant}/clients", "listClients", "List clients", listOf("client"), several, "", "client_list"},
	{"GET /v1/tenants/{tenant}/clients/{name}", "getClient", "Get a client", getOf("client"), one, "", "client"},
	{"POST /v1/tenants/{tenant}/clients/{name}/check", "checkSecret", "Ask whether a client may authenticate with a secret now",
		checkSecret, nil, "secret", "secret_check"},
	{"GET /v1/tenants/{tenant}/scopes", "listScopes", "List scopes", listOf("scope"), several, "", "scope_list"},
	{"GET /v1/tenants/{tenant}/scopes/{name}", "getScope", "Get a scope", getOf("scope"), one, "", "scope"},
	{"GET /v1/tenants/{tenant}/keys", "listKeys", "List signing keys, without their private parts", listKeys, one, "", "key_list"},
	{"GET /v1/tenants/{tenant}/jwks", "getKeySet", "Get the public key set (RFC 7517)", getOf("jwks"), one, "", "jwks"},
	{"GET /v1/changes", "followChanges", "Follow changes, without an end", follow, followed, "", "event"},
	{"POST /v1/diff", "diff", "Show what apply would change", diff, compared, "manifests", "difference"},
	{"POST /v1/apply", "apply", "Make tenants, clients and scopes what manifests say, all at once or not at all",
		apply, applied, "manifests", "difference"},
}

// getOf returns the route to a document.
func getOf(kind string) func(Calls, *request) (any, error) {
	return func(c Calls, r *request) (any, error) {
		args := cluster.GetRequest{Kind: kind, Tenant: r.PathValue("tenant"), Name: r.PathValue("name"), Read: r.read()}
		if kind == "tenant" {
			args.Name = args.Tenant
		}
		found, err := c.Get(r.Context(), args)
		if err != nil {
			return nil, err
		}
		return found.Document, nil
	}
}

// listOf returns the route to a page of the documents of a kind.
func listOf(kind string) func(Calls, *request) (any, error) {
	return func(c Calls, r *request) (any, error) {
		args := cluster.ListRequest{Kind: kind, Tenant: r.PathValue("tenant"), Labels: map[string]string{},
			Limit: r.number("limit", 0), Continue: r.query["continue"], Read: r.read()}
		for name, value := range r.query {
			if label, is := strings.CutPrefix(name, "labels."); is {
				args.Labels[label] = value
			}
		}
		page, err := c.List(r.Context(), args)
		if err != nil {
			return nil, err
		}
		return listing(kind, page.Index, page.Items, page.Continue), nil
	}
}

func listing(kind string, index uint64, items []json.RawMessage, next string) cli.Listing {
	if items == nil {
		items = []json.RawMessage{} // [], never null
	}
	return cli.Listing{FormatVersion: store.FormatVersion, Kind: kind + "_list", Index: index, Items: items, Continue: next}
}

func listKeys(c Calls, r *request) (any, error) {
	all, info, err := keys.Read(r.Context(), c, r.PathValue("tenant"), r.read())
	if err != nil {
		return nil, err
	}
	items := make([]json.RawMessage, len(all))
	for i := range all {
		items[i], err = json.Marshal(all[i])
		if err != nil {
			return nil, err
		}
	}
	return listing("key", info.Index, items, ""), nil
}

// secretCheck is what a program sends to have a secret checked.
type secretCheck struct {
	Secret string `json:"client_secret"`
}

func checkSecret(c Calls, r *request) (any, error) {
	var sent secretCheck
	d := json.NewDecoder(r.Body)
	d.DisallowUnknownFields()
	if err := d.Decode(&sent); err != nil || sent.Secret == "" {
		return nil, cli.Usagef(`the body must be {"client_secret": SECRET}`) // the error could quote the secret
	}

	args := cluster.SecretRequest{Tenant: r.PathValue("tenant"), ClientID: r.PathValue("name"), Secret: sent.Secret}
	found, err := c.CheckSecret(r.Context(), args)
	if err != nil {
		return nil, err
	}
	return writing.Document("secret_check", found), nil
}

func diff(c Calls, r *request) (any, error) {
	return send(c, r, cluster.ApplyRequest{DryRun: true, Check: true, RequestID: newID()})
}

// apply applies manifests under the id in Idempotency-Key, at most once.
func apply(c Calls, r *request) (any, error) {
	id := strings.Trim(r.Header.Get("Idempotency-Key"), `"`) // the draft of the header has quotes, and few programs do
	if id == "" {
		id = newID()
	}
	if err := store.CheckRequestID(id); err != nil {
		return nil, cli.Usagef("Idempotency-Key: %v", err)
	}
	r.answer.Set("Idempotency-Key", id)

	answer, err := send(c, r, cluster.ApplyRequest{RequestID: id, Fingerprint: r.query["fingerprint"]})
	var typed *store.Error
	if errors.Is(err, store.ErrUnknown) && errors.As(err, &typed) {
		return nil, typed.WithHint("send the same request again with the header Idempotency-Key: %s", id)
	}
	return answer, err
}

func newID() string { return uuid.Must(uuid.NewV7()).String() } // only randomness could fail, and it never does

// send sends the manifests of a request to the leader.
func send(c Calls, r *request, args cluster.ApplyRequest) (any, error) {
	args.Options = plan.Options{
		Owner:        cmp.Or(r.query["owner"], "default"),
		TakeOver:     r.is("take_over"),
		Prune:        r.is("prune"),
		PruneTenants: r.is("prune_tenants"),
	}
	args.MaxDeletes = r.number("max_deletes", 10)
	if err := store.CheckOwner(args.Owner); err != nil {
		return nil, cli.Usagef("owner: %v", err)
	}

	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	wanted, of, err := readManifests(body)
	if err != nil && isForm(r, body) {
		err = cli.Usagef("the body came as a form: %v", err).WithHint("to send a file as it is: curl --data-binary @FILE")
	}
	if err != nil {
		return nil, err
	}
	answer, err := c.Apply(r.Context(), wanted, args)
	if err != nil {
		parsing.Lock()
		defer parsing.Unlock()
		return nil, manifest.LocateObjects(err, of)
	}
	answer.Refused = refused(answer.Refused)
	return difference.New(answer), nil
}

// isForm reports whether manifests were sent as a form. "curl -d @FILE" does that, and joins the lines of the file.
func isForm(r *request, body []byte) bool {
	kind := r.Header.Get("Content-Type")
	return strings.HasPrefix(kind, "multipart/") ||
		strings.HasPrefix(kind, "application/x-www-form-urlencoded") && !bytes.ContainsAny(body, "{\n")
}

// parsing is held by the request whose manifests are being read: YAML takes many times its size in memory.
var parsing sync.Mutex

// readManifests reads the manifests of a request, with the secrets in them.
func readManifests(body []byte) ([]plan.Wanted, map[string]*manifest.Document, error) {
	parsing.Lock()
	defer parsing.Unlock()
	docs, err := manifest.Parse("body", body)
	if err != nil {
		return nil, nil, err
	}
	wanted, of, err := manifest.WantedOf(docs, func() (string, error) { return "", errors.New("a request has no default") })
	if err != nil {
		return nil, nil, err
	}

	for i := range wanted {
		w := &wanted[i]
		from := of[w.Ref().String()].Secret
		if from == nil {
			continue
		}
		secret, hashes, err := from.ReadAny(nil) // it is in the request
		if err != nil {
			return nil, nil, err
		}
		w.SecretHashes = hashes
		if hashes == nil {
			w.Secret = &secret
		}
	}
	return wanted, of, nil
}
