package documents

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/reading"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/base/phrase"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// maxScopeUsers is the number of objects that a message names when a scope is detached.
const maxScopeUsers = 20

// scopeUsers has the clients and scopes that lose a scope when it is detached. The response to a deletion
// does not name them, so they must be read before it.
type scopeUsers struct {
	byScope map[store.Ref][]store.Ref
	listed  map[string]bool    // by slug; false if the tenant could not be read
	deleted map[store.Ref]bool // scopes that the command has deleted since the read
}

// readScopeUsers reads each tenant of the scopes once. It must not prevent the deletions, so it returns no
// error, and all its reads together get at most a quarter of the remaining time.
func readScopeUsers(ctx context.Context, c cli.Cluster, scopes ...store.Ref) *scopeUsers {
	limit := cli.Patience
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/4)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	u := &scopeUsers{byScope: map[store.Ref][]store.Ref{}, listed: map[string]bool{}, deleted: map[store.Ref]bool{}}
	for _, scope := range scopes {
		if _, tried := u.listed[scope.Tenant]; tried || ctx.Err() != nil {
			continue
		}
		objects, _, err := reading.ReadState(ctx, c, []string{scope.Tenant}, cluster.ReadOptions{}, kinds.Client, kinds.Scope)
		u.listed[scope.Tenant] = err == nil
		for _, o := range objects {
			u.add(o)
		}
	}
	return u
}

// add records o as a user of the scopes that it names.
func (u *scopeUsers) add(o reading.Object) {
	var uses struct {
		Scopes    []string `json:"scopes"`
		DependsOn []string `json:"depends_on"`
	}
	_ = json.Unmarshal(o.Document, &uses) // the node has validated the document
	for _, name := range slices.Concat(uses.Scopes, uses.DependsOn) {
		scope := store.Ref{Kind: kinds.Scope, Tenant: o.Ref.Tenant, Name: name}
		u.byScope[scope] = append(u.byScope[scope], o.Ref)
	}
}

// describe names the users of a scope, as in "client web, scope orders:write". It returns "" if there are none.
func (u *scopeUsers) describe(scope store.Ref) string {
	if !u.listed[scope.Tenant] {
		return "all objects that use it, which could not be listed"
	}
	var names []string
	for _, user := range u.byScope[scope] {
		if !u.deleted[user] {
			names = append(names, user.Kind+" "+user.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return phrase.Some(names, maxScopeUsers)
}

// noteDetached reports the objects from which a deletion has removed a scope.
func (u *scopeUsers) noteDetached(e *cli.Env, scope store.Ref, ans *mutation.Answer) {
	if ans.Outcome != mutation.Deleted || ans.Replayed {
		return
	}
	u.deleted[scope] = true

	verb := "was"
	if ans.DryRun {
		verb = "would be"
	}
	if users := u.describe(scope); users != "" {
		e.Note("%s %s removed from %s", ans.Name, verb, users)
	}
}
