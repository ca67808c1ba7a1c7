package writing

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/store"
)

// This file warns about writes that succeed, but leave a tenant or client that gets no tokens. The warnings
// are only advice, so errors are ignored. Without mirrors there is no cpctl-provider, and no warning.

const (
	// maxAdviceTime limits the requests for a warning. It allows for a member that does not respond.
	maxAdviceTime = 5 * time.Second

	// maxClientWarnings limits the clients or tenants that one command warns about.
	maxClientWarnings = 10
)

// WarnUnmirrored warns if mirrors are connected, but none receives one of the given new tenants. Without
// --wait, it gives up quickly.
func (w *Wait) WarnUnmirrored(ctx context.Context, e *cli.Env, c cli.Cluster, slugs []string) {
	if len(slugs) == 0 {
		return
	}
	limit := cli.PatienceFor(e)
	if w.on {
		limit = maxAdviceTime
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	list, err := c.ListMirrors(ctx, cluster.MirrorsRequest{})
	if err != nil || len(list.Unknown) > 0 {
		return
	}

	received := map[string]bool{} // the leader warns about a token that names an earlier tenant with the same slug
	for _, m := range list.Items {
		if m.State == cluster.MirrorDisconnected || m.Gate {
			continue
		}
		if m.AllTenants {
			return
		}
		for _, slug := range m.Tenants {
			received[slug] = true
		}
	}
	missing := slices.DeleteFunc(slices.Clone(slugs), func(slug string) bool { return received[slug] })
	if len(received) == 0 || len(missing) == 0 {
		return
	}
	who := "tenant " + missing[0]
	if len(missing) > 1 {
		who += " and " + output.Plural(len(missing)-1, "other new tenant")
	}
	cli.Warn(e, cli.UnlessQuiet, "no connected mirror receives %s; give a mirror a new token with -t %s or --all-tenants: cpctl token create --role mirror",
		who, store.ShellWord(missing[0]))
}

// WarnUngated warns about the first of a gate's tenants whose access tokens it would refuse.
func WarnUngated(ctx context.Context, e *cli.Env, c cli.Cluster, slugs []string) {
	ctx, cancel := context.WithTimeout(ctx, maxAdviceTime)
	defer cancel()
	warnings := 0
	for _, slug := range slugs {
		var t reader.Tenant
		answer, err := c.Get(ctx, cluster.GetRequest{Kind: kinds.Tenant, Tenant: slug, Name: slug})
		if err != nil || json.Unmarshal(answer.Document, &t) != nil || warnings == maxClientWarnings {
			return
		}
		if !t.Gated {
			cli.Warn(e, cli.UnlessQuiet, "tenant %s is not gated, so gates refuse all its access tokens; to change that: cpctl tenant update %s --set gated=true",
				slug, store.ShellWord(slug))
			warnings++
		}
	}
}

// Client is a client that a command has written.
type Client struct {
	Ref      store.Ref
	Document json.RawMessage // the stored document or the manifest
}

// WarnRejectedClient is [WarnRejectedClients] for the response to a write of any kind.
func WarnRejectedClient(ctx context.Context, e *cli.Env, c cli.Cluster, ans *mutation.Answer) {
	ref, err := store.ParseRef(ans.Name)
	if err == nil && ref.Kind == kinds.Client && !ans.DryRun && (ans.Outcome == mutation.Created || ans.Outcome == mutation.Updated) {
		WarnRejectedClients(ctx, e, c, []Client{{ref, ans.Document}})
	}
}

// WarnRejectedClients warns about the enabled clients that cpctl-provider rejects, if their tenant has a mirror.
func WarnRejectedClients(ctx context.Context, e *cli.Env, c cli.Cluster, clients []Client) {
	ctx, cancel := context.WithTimeout(ctx, maxAdviceTime)
	defer cancel()
	check := clientCheck{c: c, mirrored: map[string]bool{}}
	warnings := 0
	for _, client := range clients {
		reason := check.whyRejected(ctx, client)
		if reason == "" {
			continue
		}
		if warnings++; warnings > maxClientWarnings {
			cli.Warn(e, cli.UnlessQuiet, "cpctl-provider rejects more clients; to list them, run it with --check")
			return
		}
		cli.Warn(e, cli.UnlessQuiet, "cpctl-provider rejects %s, because %s", client.Ref, reason)
	}
}

// clientCheck sends requests only for the few clients that set a critical field, and only once per tenant.
type clientCheck struct {
	c        cli.Cluster
	mirrored map[string]bool // by tenant
}

func (k clientCheck) whyRejected(ctx context.Context, written Client) string {
	// A manifest can have values that package reader cannot decode, such as "30d", but not in these fields.
	members, _ := output.Members(written.Document)
	members = slices.DeleteFunc(members, func(m output.Member) bool { return !criticalFields()[m.Name] })
	client := reader.Client{Enabled: true}
	if json.Unmarshal(output.Object(members), &client) != nil || !client.Enabled {
		return ""
	}
	unsupported := loginrules.UnsupportedFields(&client)
	if alg := client.IDTokenSignedResponseAlg; alg != "" && !slices.Contains(store.KeyAlgs(), alg) { // the leader warns about a missing key
		unsupported = append(unsupported, "id_token_signed_response_alg="+alg)
	}
	if len(unsupported) == 0 || !k.hasMirrors(ctx, written.Ref.Tenant) {
		return ""
	}
	return fmt.Sprintf("it does not support %s; remove that field, unless another server issues the tenant's tokens", unsupported[0])
}

// hasMirrors counts a tenant's mirrors with Wait, which unlike Mirrors is open to callers that are bound to a tenant.
func (k clientCheck) hasMirrors(ctx context.Context, slug string) bool {
	if _, known := k.mirrored[slug]; !known {
		answer, err := k.c.Confirmations(ctx, cluster.WaitRequest{Tenants: []string{slug}, SeparateGates: true})
		k.mirrored[slug] = err == nil && answer.Mirrors.Total() > 0
	}
	return k.mirrored[slug]
}

// criticalFields returns the fields that decide whether cpctl-provider rejects a client.
var criticalFields = sync.OnceValue(func() map[string]bool {
	critical := map[string]bool{"enabled": true, "id_token_signed_response_alg": true}
	for _, g := range fields.Groups() {
		for _, name := range g.Fields {
			if g.Name == fields.Application || g.Name == fields.Rejected {
				critical[name] = true
			}
		}
	}
	return critical
})
