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

// Query parameters of the routes.
var (
	staleParam = parameter{"stale", "boolean", "read from this node's local state, which may be out of date but works without a leader"}
	getParams  = []parameter{staleParam}
	listParams = []parameter{
		{"labels.", "string", "return only objects with this label"},
		{"limit", "integer", "maximum number of items; 0 returns as many as fit in one response"},
		{"continue", "string", "continuation token from the previous page"},
		staleParam,
	}
	changesParams = []parameter{
		{"cursor", "string", "resume after the event with this cursor, or pass \"now\" for future changes only; without a cursor, the stream starts with all objects"},
		{"tenant", "string", "return only changes in this tenant"},
		{"object", "string", "return only changes to this object, such as client/acme/web"},
	}
	diffParams = []parameter{
		{"owner", "string", "owner of the applied objects; objects that belong to another owner are rejected"},
		{"take_over", "boolean", "take over objects that belong to another owner"},
		{"prune", "boolean", "in the manifests' tenants, delete this owner's clients and scopes that are no longer in the manifests"},
		{"prune_tenants", "boolean", "also delete this owner's tenants that are no longer in the manifests, with all their objects"},
		{"max_deletes", "integer", "reject the request if it would delete more objects than this, including those of deleted tenants (default 10)"},
	}
	applyParams = append(slices.Clip(diffParams),
		parameter{"fingerprint", "string", "fingerprint from a diff response; nothing is changed if the diff no longer matches"})
)

// routes lists all endpoints under /v1.
var routes = []route{
	{"GET /v1/tenants", "listTenants", "List tenants", listOf("tenant"), listParams, "", "tenant_list"},
	{"GET /v1/tenants/{tenant}", "getTenant", "Get a tenant", getOf("tenant"), getParams, "", "tenant"},
	{"GET /v1/tenants/{tenant}/clients", "listClients", "List clients", listOf("client"), listParams, "", "client_list"},
	{"GET /v1/tenants/{tenant}/clients/{name}", "getClient", "Get a client", getOf("client"), getParams, "", "client"},
	{"POST /v1/tenants/{tenant}/clients/{name}/check", "checkSecret", "Check whether a client can authenticate with a secret",
		checkSecret, nil, "secret", "secret_check"},
	{"GET /v1/tenants/{tenant}/scopes", "listScopes", "List scopes", listOf("scope"), listParams, "", "scope_list"},
	{"GET /v1/tenants/{tenant}/scopes/{name}", "getScope", "Get a scope", getOf("scope"), getParams, "", "scope"},
	{"GET /v1/tenants/{tenant}/keys", "listKeys", "List signing keys, without their private parts", listKeys, getParams, "", "key_list"},
	{"GET /v1/tenants/{tenant}/jwks", "getKeySet", "Get the public keys as a JWKS (RFC 7517)", getOf("jwks"), getParams, "", "jwks"},
	{"GET /v1/changes", "followChanges", "Stream changes", follow, changesParams, "", "event"},
	{"POST /v1/diff", "diff", "Show what apply would change", diff, diffParams, "manifests", "difference"},
	{"POST /v1/apply", "apply", "Apply manifests of tenants, clients and scopes atomically",
		apply, applyParams, "manifests", "difference"},
}

// getOf returns a handler that gets one document of the given kind.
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

// listOf returns a handler that lists one page of documents of the given kind.
func listOf(kind string) func(Calls, *request) (any, error) {
	return func(c Calls, r *request) (any, error) {
		args := cluster.ListRequest{Kind: kind, Tenant: r.PathValue("tenant"), Labels: map[string]string{},
			Limit: r.number("limit", 0), Continue: r.query["continue"], Read: r.read()}
		for name, value := range r.query {
			if label, ok := strings.CutPrefix(name, "labels."); ok {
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
		items = []json.RawMessage{} // encode as [] instead of null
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

// secretCheck is the request body of checkSecret.
type secretCheck struct {
	Secret string `json:"client_secret"`
}

func checkSecret(c Calls, r *request) (any, error) {
	var sent secretCheck
	d := json.NewDecoder(r.Body)
	d.DisallowUnknownFields()
	if err := d.Decode(&sent); err != nil || sent.Secret == "" {
		return nil, cli.Usagef(`the body must be {"client_secret": SECRET}`) // omit err, which could quote the secret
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

// apply applies manifests at most once for each Idempotency-Key.
func apply(c Calls, r *request) (any, error) {
	id := strings.Trim(r.Header.Get("Idempotency-Key"), `"`) // the IETF draft requires quotes, but few clients send them
	if id == "" {
		id = newID()
	}
	if err := store.CheckRequestID(id); err != nil {
		return nil, cli.Usagef("Idempotency-Key: %v", err)
	}
	r.responseHeader.Set("Idempotency-Key", id)

	answer, err := send(c, r, cluster.ApplyRequest{RequestID: id, Fingerprint: r.query["fingerprint"]})
	var typed *store.Error
	if errors.Is(err, store.ErrUnknown) && errors.As(err, &typed) {
		return nil, typed.WithHint("send the same request again with the header Idempotency-Key: %s", id)
	}
	return answer, err
}

func newID() string { return uuid.Must(uuid.NewV7()).String() } // fails only if crypto/rand does, which it never does

// send sends the manifests of a request to the leader.
func send(c Calls, r *request, args cluster.ApplyRequest) (any, error) {
	args.Options = plan.Options{
		Owner:        cmp.Or(r.query["owner"], "default"),
		TakeOver:     r.isTrue("take_over"),
		Prune:        r.isTrue("prune"),
		PruneTenants: r.isTrue("prune_tenants"),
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
		err = cli.Usagef("the body was sent as form data: %v", err).WithHint("to send a file unchanged, use: curl --data-binary @FILE")
	}
	if err != nil {
		return nil, err
	}
	answer, err := c.Apply(r.Context(), wanted, args)
	if err != nil {
		parseMu.Lock()
		defer parseMu.Unlock()
		return nil, manifest.LocateObjects(err, of)
	}
	answer.Refused = translateRefusal(answer.Refused)
	return difference.New(answer), nil
}

// isForm reports whether the manifests were sent as form data. "curl -d @FILE" does that, and strips
// the file's newlines.
func isForm(r *request, body []byte) bool {
	kind := r.Header.Get("Content-Type")
	return strings.HasPrefix(kind, "multipart/") ||
		(strings.HasPrefix(kind, "application/x-www-form-urlencoded") && !bytes.ContainsAny(body, "{\n"))
}

// parseMu lets only one request parse manifests at a time, because parsing YAML takes many times the
// input's size in memory.
var parseMu sync.Mutex

// readManifests parses the manifests in a request body, including their inline secrets.
func readManifests(body []byte) ([]plan.Wanted, map[string]*manifest.Document, error) {
	parseMu.Lock()
	defer parseMu.Unlock()
	docs, err := manifest.Parse("body", body)
	if err != nil {
		return nil, nil, err
	}
	wanted, of, err := manifest.WantedOf(docs, func() (string, error) { return "", errors.New("HTTP requests have no default tenant") })
	if err != nil {
		return nil, nil, err
	}

	for i := range wanted {
		w := &wanted[i]
		from := of[w.Ref().String()].Secret
		if from == nil {
			continue
		}
		secret, hashes, err := from.ReadAny(nil) // the secret is inline, so no file is read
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
