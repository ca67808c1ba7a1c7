package convert

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/cmd/internal/offlinesource"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// validateBatch is the number of clients that validate fixes together.
const validateBatch = 200

// validate writes the manifests, without the fields that "cpctl apply" would reject in a new cluster.
func (r *Result) validate(objects []*Object) error {
	if err := raiseQuotas(objects); err != nil {
		return err
	}
	var shared, clients []*Object
	for _, o := range objects {
		o.writeManifest()
		if o.Ref.Kind == kinds.Client {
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
	size := max(validateBatch, len(shared))
	if len(clients) > size {
		for batch := range slices.Chunk(clients, size) {
			if err := r.fixAll(slices.Concat(shared, batch)); err != nil {
				return err
			}
		}
	}
	return r.fixAll(objects)
}

// raiseQuotas makes room in each tenant that has more objects than the default quotas allow.
func raiseQuotas(objects []*Object) error {
	counts := map[store.Ref]int{} // by kind and tenant
	for _, o := range objects {
		counts[store.Ref{Kind: o.Ref.Kind, Tenant: o.Ref.Tenant}]++
	}
	defaults, err := store.CompleteTenant(nil, []byte(`{"slug":"any"}`))
	if err != nil {
		return err
	}

	for _, o := range objects {
		if o.Ref.Kind != kinds.Tenant {
			continue
		}
		raise := func(field string, quota, needed int) {
			raised := quota
			for raised < needed { // in large steps, so that a repeated import rarely changes the quota
				raised *= 2
			}
			if raised > quota {
				o.target[field] = raised
				o.note(field, Changed, rules.Notice, "raised to %d, because the default of %d is too low for this export", raised, quota)
			}
		}
		count := func(kind string) int { return counts[store.Ref{Kind: kind, Tenant: o.Ref.Tenant}] }
		raise("quotas.max_clients", defaults.Quotas.MaxClients, count(kinds.Client))
		raise("quotas.max_scopes", defaults.Quotas.MaxScopes, count(kinds.Scope)+len(store.SystemScopes("")))
	}
	return nil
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
		if ref := o.Ref; o.Rejected == "" {
			wanted = append(wanted, plan.Wanted{Kind: ref.Kind, Tenant: ref.Tenant, Name: ref.Name, Manifest: o.sampleManifest()})
		}
	}

	empty := &offlinesource.State{Image: store.NewImage(), Now: store.TimeOf(r.options.Now)}
	_, err = empty.Apply(context.Background(), wanted, cluster.ApplyRequest{DryRun: true, Options: plan.Options{Owner: "default"}})
	var invalid *store.Error
	if !errors.As(err, &invalid) || len(invalid.Fields) == 0 {
		return false, err
	}

	var changed []*Object
	for _, f := range slices.Backward(invalid.Fields) { // backward, so that list indexes stay valid
		o := r.byName[f.Object]
		if o == nil || o.Manifest == nil {
			return false, err
		}
		o.dropInvalidField(f)
		changed = append(changed, o)
	}
	for _, o := range slices.Compact(changed) {
		o.writeManifest()
	}
	return true, nil
}

// essentialFields cannot be dropped without turning an object into a different one.
var essentialFields = []string{"kind", "tenant", "slug", "client_id", "name", "grant_types", "response_types", "token_endpoint_auth_method"}

// dropInvalidField removes an invalid list item or field. If the field is essential, it rejects the object.
func (o *Object) dropInvalidField(invalid store.Field) {
	field := invalid.Path
	for o.target[field] == nil && field != "" {
		field = field[:max(strings.LastIndexAny(field, ".["), 0)]
	}
	severity := lossSeverity(field, rules.Notice)
	if slices.Contains([]string{"redirect_uris", "allowed_cors_origins", "scopes", "default_scopes", "audience"}, field) {
		severity = rules.Breaking
	}

	if field == "settings" { // they can withhold scopes
		severity = rules.Decision
	}

	index := 0
	list := o.list(field)
	_, err := fmt.Sscanf(invalid.Path, field+"[%d]", &index)
	isOneOfSeveralItems := err == nil && index < len(list) && len(list) > 1
	switch {
	case isOneOfSeveralItems:
		o.note(field+" "+list[index], NotImported, severity, "%s", invalid.Message)
		o.target[field] = slices.Delete(slices.Clone(list), index, index+1)
	case field == "" || slices.Contains(essentialFields, field):
		o.reject("%s", strings.Trim(invalid.Path+" "+invalid.Message+"; "+o.whyMissing(invalid.Message), "; "))
	default:
		delete(o.target, field)
		o.Notes = slices.DeleteFunc(o.Notes, func(n Note) bool { return n.target == field && n.Outcome == Imported })
		n := Note{Field: field, target: field}
		n.set(NotImported, severity, "%s", invalid.Message)
		o.Notes = append(o.Notes, n)
	}
}
