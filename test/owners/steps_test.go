//go:build integration

package owners

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/internal/base/secrethash"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// anchor is the admin's tenant that keeps the issuers' host in use. No step names it.
const anchor = "platform"

var slugs = []string{"acme", "bank", "mall", "pr-7"}

// moves are the kinds of step, with their weights.
var moves = []struct {
	weight int
	play   func(*world)
}{
	{24, (*world).merge},
	{6, (*world).diff},
	{30, (*world).changeByHand},
	{4, (*world).createTenant},
	{6, (*world).moveIssuer},
	{6, (*world).undo},
	{8, (*world).checkSecret},
	{2, (*world).read},
	{2, (*world).usePlatform},
	{8, (*world).handOver},
	{2, (*world).createOwnerless},
	{5, (*world).saveOrRestore},
}

func (w *world) play() {
	var urn []func(*world)
	for _, m := range moves {
		urn = append(urn, slices.Repeat([]func(*world){m.play}, m.weight)...)
	}
	pick(w, urn...)(w)
}

func (w *world) chance(p float64) bool { return w.random.Float64() < p }

func pick[T any](w *world, options ...T) T { return options[w.random.IntN(len(options))] }

// prefer picks an option, and usually one that fits.
func prefer[T any](w *world, options []T, fits func(T) bool) T {
	fitting := slices.DeleteFunc(slices.Clone(options), func(o T) bool { return !fits(o) })
	if len(fitting) > 0 && w.chance(0.7) {
		return pick(w, fitting...)
	}
	return pick(w, options...)
}

// target picks a slug, usually of a tenant that exists, and a team, which often has that tenant.
func (w *world) target() (team, string) {
	slug := prefer(w, slugs, func(slug string) bool { return w.now.owners[slug] != "" })
	if w.chance(0.4) {
		return pick(w, teams...), slug
	}
	return prefer(w, teams, func(t team) bool { return t.owns(w.now.owners[slug]) }), slug
}

func issuerOf(slug string) string { return "https://id.example/" + slug }

func issuerPatch(issuer string) json.RawMessage { return fmt.Appendf(nil, `{"issuer":%q}`, issuer) }

func (w *world) label() string { return fmt.Sprintf(`"labels":{"note":"%d"}`, w.random.IntN(3)) }

// secretOf returns one of a tenant's secrets. It looks random, because other secrets get a slow hash.
func secretOf(slug string, n int) *string {
	for salt := 0; ; salt++ {
		sum := sha256.Sum256(fmt.Append(nil, slug, n, salt))
		if secret := base64.RawURLEncoding.EncodeToString(sum[:]); secrethash.IsRandom(secret) {
			return &secret
		}
	}
}

func (w *world) write(i intent, req mutation.Request) request {
	return request{i, string(req.Op), fmt.Sprintf("%s/%s %s, dry run %t", req.Tenant, req.Name, string(req.Patch), req.DryRun),
		func(c *rpc.Client) (string, error) {
			answer, err := c.Write(w.Context(), new(req))
			if err != nil {
				return "", err
			}
			return fmt.Sprint(answer.Outcome), nil
		}}
}

func (w *world) apply(kind string, i intent, args cluster.ApplyRequest, wanted []plan.Wanted) request {
	args.Owner, args.MaxDeletes = i.owner, -1
	text := fmt.Sprintf("%+v, guard %t:", args.Options, args.GuardAccess)
	for _, m := range wanted {
		text += fmt.Sprintf(" %s %s", m.Ref(), string(m.Manifest))
	}
	return request{i, kind, text, func(c *rpc.Client) (result string, err error) {
		answer, err := c.Apply(w.Context(), wanted, args)
		if err != nil {
			return "", err
		}
		for _, o := range answer.Objects {
			result += fmt.Sprintf("%s %s; ", o.Action, o.Name)
		}
		if answer.Refused != nil {
			return "", answer.Refused
		}
		return result, nil
	}}
}

const machine = `"grant_types":["client_credentials"]`

// randomApply returns the manifests of up to two tenants, usually for an owner and tenants that suit the team.
func (w *world) randomApply(t team) (i intent, args cluster.ApplyRequest, wanted []plan.Wanted) {
	i.owner = prefer(w, owners, t.owns)
	for range pick(w, 0, 1, 1, 1, 1, 2) {
		slug := prefer(w, slugs, func(slug string) bool {
			owner, exists := w.now.owners[slug]
			return !exists || owner == i.owner
		})
		if slices.Contains(i.slugs, slug) {
			continue
		}
		i.slugs = append(i.slugs, slug)
		if w.chance(0.85) {
			wanted = append(wanted, plan.Wanted{Kind: "tenant", Tenant: slug, Manifest: fmt.Appendf(nil, `{"issuer":%q,%s}`, issuerOf(slug), w.label())})
		}
		wanted = append(wanted, plan.Wanted{Kind: "client", Tenant: slug, Name: "web", Manifest: fmt.Appendf(nil, `{%s,%s}`, public, w.label())})
	}
	args.TakeOver, args.Prune, args.PruneTenants, args.GuardAccess = w.chance(0.3), w.chance(0.3), w.chance(0.15), w.chance(0.5)
	return i, args, wanted
}

const public = `"token_endpoint_auth_method":"none","redirect_uris":["https://app.example/cb"]`

// merge runs the plan job of a pull request, and then the team's apply.
func (w *world) merge() {
	t := pick(w, teams...)
	i, args, wanted := w.randomApply(t)

	preview := args
	preview.Owner, preview.DryRun = i.owner, true
	if answer, err := w.planJob.Apply(w.Context(), wanted, preview); err == nil {
		warns := strings.Contains(strings.Join(answer.Warnings, "\n"), "will be denied")
		require.Equal(w, w.now.owners.warns(i), warns, "whether the plan job warns of %+v with %v", i, w.now.owners)
		w.counts[map[bool]string{true: "the plan job warns", false: "the plan job is silent"}[warns]]++
	}

	for _, slug := range i.slugs {
		if w.chance(0.7) { // the plan job's reader sends no secrets
			wanted = append(wanted, plan.Wanted{Kind: "client", Tenant: slug, Name: "job", Manifest: []byte("{" + machine + "}"), Secret: secretOf(slug, 0)})
		}
	}
	if got := w.try(t, w.apply("apply", i, args, wanted)); strings.Contains(got.result, "delete tenant/") {
		w.counts["a team prunes a tenant"]++
	}
}

// diff previews an apply. Under the team's own owner, it predicts the team's apply, so it fails if that would be denied.
func (w *world) diff() {
	t := pick(w, teams...)
	i, args, wanted := w.randomApply(t)
	args.DryRun, args.Check = true, true
	r := w.apply("diff", i, args, wanted)
	if !t.owns(i.owner) || w.now.owners.operates(t, i) {
		w.try(t, r)
		return
	}
	got := outcomeOf(r.send(w.logins[t]))
	require.Equal(w, store.CodeDenied, got.code, "the diff of %s with %v: %s", t.name, w.now.owners, r.text)
	w.count(t, r, got)
}

func (w *world) changeByHand() {
	t, slug := w.target()
	label := []byte("{" + w.label() + "}")
	req := pick(w,
		mutation.Request{Op: mutation.OpTenantUpdate, Name: slug, Patch: label},
		mutation.Request{Op: mutation.OpTenantDelete, Name: slug},
		mutation.Request{Op: mutation.OpClientCreate, Tenant: slug, Name: "extra", Patch: []byte("{" + public + "}")},
		mutation.Request{Op: mutation.OpClientUpdate, Tenant: slug, Name: "web", Patch: pick(w, label, []byte(`{"enabled":false}`))},
		mutation.Request{Op: mutation.OpClientDelete, Tenant: slug, Name: pick(w, "web", "extra")},
		mutation.Request{Op: mutation.OpClientSecretRotate, Tenant: slug, Name: "job", Secret: secretOf(slug, 1)},
		mutation.Request{Op: mutation.OpScopeCreate, Tenant: slug, Name: "orders"},
		mutation.Request{Op: mutation.OpKeyRotate, Tenant: slug, Alg: "EdDSA", Emergency: true},
		mutation.Request{Op: mutation.OpSessionRevoke, Tenant: slug, All: true},
	)
	req.DryRun = w.chance(0.1)
	w.try(t, w.write(intent{slugs: []string{slug}}, req))
}

// createTenant lets a team try to add a tenant by hand. With IfNotExists, that adds none if it has the tenant already.
func (w *world) createTenant() {
	t, slug := w.target()
	req := mutation.Request{Op: mutation.OpTenantCreate, Name: slug, IfNotExists: w.chance(0.7)}
	_, exists := w.now.owners[slug]
	w.try(t, w.write(intent{slugs: []string{slug}, createsByHand: !exists || !req.IfNotExists}, req))
}

func (w *world) moveIssuer() {
	t, slug := w.target()
	stray := []string{"https://node.example/" + slug, "https://id.example.org/" + slug, staffIssuer, staffIssuer + "/",
		"https://node.id.example/t/" + anchor, "https://node.id.example/%74/later/"}
	issuer := pick(w, pick(w, stray...), pick(w, issuerOf(slug), "https://"+slug+".id.example", "https://node.id.example/t/"+slug))
	i := intent{slugs: []string{slug}, strayIssuer: slices.Contains(stray, issuer)}

	r := w.write(i, mutation.Request{Op: mutation.OpTenantUpdate, Name: slug, Patch: issuerPatch(issuer)})
	if _, exists := w.now.owners[slug]; !exists || w.chance(0.5) {
		i.owner = t.owner
		args := cluster.ApplyRequest{Options: plan.Options{TakeOver: true}}
		r = w.apply("", i, args, []plan.Wanted{{Kind: "tenant", Tenant: slug, Manifest: issuerPatch(issuer)}})
	}
	r.kind = "issuer"
	w.try(t, r)
}

// undo sends the patches of an undo, which have no owner. It includes those that the command would never send.
func (w *world) undo() {
	t, slug := w.target()
	label := []byte("{" + w.label() + "}")
	patch := pick(w,
		plan.Wanted{Kind: "tenant", Tenant: slug, Manifest: label},
		plan.Wanted{Kind: "tenant", Tenant: slug, Manifest: label, Applied: &store.Ownership{Owner: pick(w, owners...), Fields: []string{}}},
		plan.Wanted{Kind: "client", Tenant: slug, Name: "web", Manifest: []byte("null")},
		plan.Wanted{Kind: "client", Tenant: slug, Name: "web", Manifest: []byte("{" + public + "}")},
	)
	_, exists := w.now.owners[slug]
	i := intent{slugs: []string{slug}, createsByHand: !exists && patch.Kind == "tenant"}
	w.try(t, w.apply("undo", i, cluster.ApplyRequest{Undo: 1}, []plan.Wanted{patch}))
}

func (w *world) checkSecret() {
	t, slug := w.target()
	i, secret := intent{slugs: []string{slug}}, *secretOf(slug, pick(w, 0, 0, 1))
	if w.chance(0.5) {
		w.try(t, w.identify(i, slug, secret))
		return
	}
	got := w.try(t, request{i, "check", slug, func(c *rpc.Client) (string, error) {
		answer, err := c.CheckSecret(w.Context(), cluster.SecretRequest{Tenant: slug, ClientID: "job", Secret: secret})
		return fmt.Sprint(err == nil && answer.Good), err
	}})
	if got.result == "true" {
		w.counts["a secret is valid"]++
	}
}

// identify omits revoked secrets from its result, because a team does not find those of an earlier tenant with the slug.
func (w *world) identify(i intent, slug, secret string) request {
	return request{i, "identify", slug, func(c *rpc.Client) (result string, err error) {
		answer, err := c.IdentifySecret(w.Context(), cluster.IdentifyRequest{Tenant: slug, Secret: secret})
		if err != nil {
			return "", err
		}
		for _, m := range answer.Matches {
			if m.State != "revoked" {
				result += fmt.Sprintf("%s/%s %s; ", m.Tenant, m.ClientID, m.State)
			}
		}
		return result, nil
	}}
}

func (w *world) read() {
	t, slug := w.target()
	w.try(t, request{intent{slugs: []string{slug}}, "read", slug, func(c *rpc.Client) (string, error) {
		page, err := c.List(w.Context(), cluster.ListRequest{Kind: "client", Tenant: slug, NamesOnly: true})
		if err != nil {
			return "", err
		}
		return fmt.Sprint(page.Names), nil
	}})
}

func (w *world) usePlatform() {
	i := intent{wholeCluster: true}
	r := pick(w,
		w.write(i, mutation.Request{Op: mutation.OpKeyRotate, Tenant: store.GlobalOwner, Alg: "EdDSA", Emergency: true}),
		w.identify(i, "", *secretOf("acme", 0)),
	)
	r.kind = "the platform"
	w.try(pick(w, teams...), r)
}

// handOver lets the admin give a tenant to an owner. Its clients keep theirs.
func (w *world) handOver() {
	_, slug := w.target()
	former, i := w.now.owners[slug], intent{owner: pick(w, owners...)}
	args := cluster.ApplyRequest{Options: plan.Options{TakeOver: true}}
	got := w.administer(w.apply("handover", i, args, []plan.Wanted{{Kind: "tenant", Tenant: slug, Manifest: issuerPatch(issuerOf(slug))}}))
	require.Empty(w, got.code, "the error of a handover")
	if former != "" && former != i.owner {
		w.handedFrom[slug] = former
	}
}

func (w *world) createOwnerless() {
	slug := prefer(w, slugs, func(slug string) bool { return w.now.owners[slug] == "" })
	w.administer(w.write(intent{}, mutation.Request{Op: mutation.OpTenantCreate, Name: slug}))
}

// saveOrRestore saves an archive, or checks the guard of its restore, and then restores it on both nodes.
func (w *world) saveOrRestore() {
	if w.archived == nil {
		w.node.save()
		w.twin.save()
		w.archived = maps.Clone(w.now.owners)
		w.transcript = append(w.transcript, "the admin saves an archive")
		return
	}

	preview, err := w.node.admin.Restore(w.Context(), bytes.NewReader(w.node.archive), cluster.RestoreRequest{DryRun: true, GuardAccess: true})
	require.NoError(w, err)
	refusal := cmp.Or(preview.Refused, new(store.Error))
	stops := strings.Contains(fmt.Sprint(refusal.Message, refusal.Hint, refusal.Fields), "returns to owner")
	require.Equal(w, w.now.owners.regained(w.archived), stops, "whether a restore of %v over %v stops for a team", w.archived, w.now.owners)
	if stops {
		w.counts["a restore stops for a former team"]++
	} else if preview.Refused == nil {
		w.counts["a restore passes"]++
	}

	for _, n := range []*node{w.node, w.twin} {
		_, err := n.admin.Restore(w.Context(), bytes.NewReader(n.archive), cluster.RestoreRequest{})
		require.NoError(w, err)
	}
	w.archived, w.transcript = nil, append(w.transcript, "the admin restores the archive")
	w.compare()
}
