package importing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/archived"
	"github.com/cpctl/cpctl/internal/fields"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// settleBatch is the number of clients that settle fixes together.
const settleBatch = 200

// settle writes the manifests, and leaves out what "cpctl apply" would refuse in a new cluster.
func (r *Result) settle(objects []*Object) error {
	var shared, clients []*Object
	for _, o := range objects {
		o.write()
		if o.Ref.Kind == "client" {
			clients = append(clients, o)
		} else {
			shared = append(shared, o)
		}
	}
	if fixed, err := r.fixOnce(objects); !fixed {
		return err
	}

	// A dry run reports a limited number of errors, so repeating it for all clients would
	// take quadratic time. Clients do not depend on each other and can be fixed in batches.
	size := max(settleBatch, len(shared))
	if len(clients) > size {
		for batch := range slices.Chunk(clients, size) {
			if err := r.fixAll(slices.Concat(shared, batch)); err != nil {
				return err
			}
		}
	}
	return r.fixAll(objects)
}

// fixAll repeats fixOnce until the objects are valid or cannot be fixed.
func (r *Result) fixAll(objects []*Object) error {
	for {
		if fixed, err := r.fixOnce(objects); !fixed {
			return err
		}
	}
}

// fixOnce applies objects in a dry run and fixes the errors that it reports. It returns
// false if there were none, or if one cannot be fixed.
func (r *Result) fixOnce(objects []*Object) (fixed bool, err error) {
	var wanted []plan.Wanted
	for _, o := range objects {
		if ref := o.Ref; o.Refused == "" {
			wanted = append(wanted, plan.Wanted{Kind: ref.Kind, Tenant: ref.Tenant, Name: ref.Name, Manifest: o.Manifest})
		}
	}

	empty := &archived.State{Image: store.NewImage(), Now: store.TimeOf(r.now)}
	_, err = empty.Apply(context.Background(), wanted, cluster.ApplyRequest{DryRun: true, Options: plan.Options{Owner: "default"}})
	var refusal *store.Error
	if !errors.As(err, &refusal) || len(refusal.Fields) == 0 {
		return false, err
	}

	var changed []*Object
	for _, f := range slices.Backward(refusal.Fields) { // so that the places of items in lists stay right
		o := r.named[f.Object]
		if o == nil || o.Manifest == nil {
			return false, err
		}
		o.mend(f)
		changed = append(changed, o)
	}
	for _, o := range slices.Compact(changed) {
		o.write()
	}
	return true, nil
}

// needed are the members without which an object is another one.
var needed = strings.Fields("kind tenant slug client_id name grant_types response_types token_endpoint_auth_method")

// mend leaves out the refused item of a list, or else its member. An object that needs the member is refused.
func (o *Object) mend(f store.Field) {
	member := f.Path
	for o.members[member] == nil && member != "" {
		member = member[:max(strings.LastIndexAny(member, ".["), 0)]
	}

	at := 0
	list := o.list(member)
	_, err := fmt.Sscanf(f.Path, member+"[%d]", &at)
	switch {
	case err == nil && at < len(list) && len(list) > 1:
		o.note(member+" "+list[at], LeftOut, "%s", f.Message)
		o.members[member] = slices.Delete(slices.Clone(list), at, at+1)
	case member == "" || slices.Contains(needed, member):
		o.refuse("%s", strings.Trim(f.Path+" "+f.Message+"; "+o.reasons(f.Message), "; "))
	default:
		delete(o.members, member)
		o.Notes = slices.DeleteFunc(o.Notes, func(n Note) bool { return n.member == member && n.Outcome == Carried })
		o.Notes = append(o.Notes, Note{member, LeftOut, f.Message, false, weighty().MatchString(member), member})
	}
}

// write writes the manifest, with its members in the order of a document.
func (o *Object) write() {
	if o.Refused != "" {
		o.Manifest, o.Disabled, o.NeedsSecret, o.SecretEnv = nil, false, false, ""
		return
	}

	within := map[string][]string{}                            // members, by the path of their object
	for _, p := range slices.Backward(fields.Of(o.Ref.Kind)) { // an object after its members
		text := string(encoded(o.members[p.Path]))
		if within[p.Path] != nil {
			text = "{" + strings.Join(within[p.Path], ",") + "}"
		}
		isUsual := p.Path == "enabled" || strings.HasSuffix(p.Path, "_allowed") || text == `"active"` || !isOn(text)
		if text == "null" || isUsual && text == string(p.Default) {
			continue
		}
		at := strings.LastIndexByte(p.Path, '.')
		above := p.Path[:max(at, 0)]
		within[above] = append([]string{fmt.Sprintf("%q:%s", p.Path[at+1:], text)}, within[above]...)
	}
	o.Manifest = json.RawMessage("{" + strings.Join(within[""], ",") + "}")
}

// allow widens the policy of a tenant for its clients.
func (r *Result) allow(tenant *Object) {
	const grants, methods = "oauth_policy.grant_types_allowed", "oauth_policy.token_endpoint_auth_methods_allowed"
	_ = r.settle([]*Object{tenant}) // leaves out what no tenant can have
	t, err := store.CompleteTenant(nil, tenant.Manifest)
	if err != nil {
		return // settle says why
	}
	tenant.add(grants, t.OAuthPolicy.GrantTypesAllowed...)
	tenant.add(methods, t.OAuthPolicy.TokenEndpointAuthMethodsAllowed...)
	p := t.TokenPolicy
	longest := map[string]store.Duration{
		"access_token_ttl": p.MaxAccessTokenTTL, "id_token_ttl": p.IDTokenTTL, "refresh_token_ttl": p.RefreshTokenTTL}
	raise := func(name string, ttl store.Duration) {
		if ttl > longest[name] {
			longest[name] = ttl
			tenant.members["token_policy.max_"+name] = ttl
		}
	}

	raise("access_token_ttl", p.AccessTokenTTL)
	for _, o := range r.Objects {
		if o.around != tenant || o.Ref.Kind != "client" || o.Refused != "" {
			continue
		}
		tenant.add(grants, o.list("grant_types")...)
		tenant.add(methods, o.method())
		for name, value := range o.members {
			if ttl, isLifetime := value.(store.Duration); isLifetime {
				raise(name, ttl)
			}
			if strings.HasSuffix(name, "_signed_response_alg") && value != t.KeyPolicy.Alg {
				tenant.add("more_key_algs", textOf(value))
			}
		}
	}
	slices.Sort(tenant.list("more_key_algs"))
}
