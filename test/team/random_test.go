//go:build integration

package team

import (
	"slices"
)

var (
	clientIDs  = []string{"web", "wiki", "job", "gen", "sig"}
	scopeNames = []string{"s1", "s2", "s3"}
)

// moves are the kinds of step, with their weights. A move that does not fit the state does nothing.
var moves = []struct {
	weight int
	play   func(*team)
}{
	{44, (*team).randomMerge},
	{64, (*team).randomChangeByHand},
	{26, (*team).randomRestore},
	{16, (*team).randomUndo},
	{14, (*team).revertMerge},
	{8, (*team).rename},
	{8, (*team).retire},
	{6, (*team).retireInGit},
	{4, (*team).narrow},
	{3, (*team).deleteByMistake},
	{6, (*team).incident},
	{4, (*team).incidentWithNewClient},
	{8, (*team).adopt},
	{8, func(t *team) { t.pipeline(pick(t, mainOwner, mainOwner, preview), false) }},
	{10, func(t *team) { t.keep(t.now, t.model.clone()) }},
	{4, func(t *team) { t.previewClosed = !t.previewClosed; t.pipeline(preview, false) }},
	{1, func(t *team) { t.rebuild(pickRecent(t, t.archives)) }},
}

// play makes one random step.
func (t *team) play() {
	if tenants := []object{"tenant/acme", "tenant/globex", "tenant/" + preview}; t.step%10 == 0 { // it must change nothing, so it is no move
		t.forgetClients(tenants[t.step/10%len(tenants)])
	}
	for _, owner := range []string{mainOwner, preview} {
		if t.blocked[owner] && t.chance(0.4) {
			if t.chance(0.5) {
				t.adopt()
			} else {
				t.pipeline(owner, true)
			}
			return
		}
	}

	var urn []func(*team)
	for _, m := range moves {
		urn = append(urn, slices.Repeat([]func(*team){m.play}, m.weight)...)
	}
	pick(t, urn...)(t)
}

func (t *team) chance(p float64) bool { return t.random.Float64() < p }

func pick[T any](t *team, options ...T) T { return options[t.random.IntN(len(options))] }

func pickRecent[T any](t *team, list []T) T { return pick(t, list[max(len(list)-4, 0):]...) }

// randomFact prefers what recent steps have touched, because a bug takes several steps on one object.
func (t *team) randomFact() fact {
	if len(t.recent) > 0 && t.chance(0.25) {
		return pickRecent(t, t.recent)
	}
	tenant := object("tenant/" + pick(t, "acme", "acme", "acme", "acme", "acme", "globex", preview))
	o := pick(t, tenant, tenant, tenant.scope(pick(t, scopeNames...)), tenant.client(pick(t, clientIDs...)), tenant.client(pick(t, clientIDs...)))
	if len(t.recent) > 0 && t.chance(0.3) {
		o = pickRecent(t, t.recent).object
	}

	options := []fact{existence(o), {o, label, pick(t, "x", "y")}}
	narrowing := fact{o.tenant(), narrowed, string(o)}
	switch o.kind() {
	case "tenant":
		rule := fact{o, deny, pick(t, "ana@acme.example", "bob@acme.example")}
		options = append(options, rule, rule, rule, rule, fact{o, suspended, ""}, fact{o, suspended, ""}, fact{o, login, "corp"}, fact{o, gated, ""})
	case "scope":
		options = append(options, restriction(o), restriction(o), narrowing)
	case "client":
		options = append(options, fact{o, disabled, ""}, fact{o, disabled, ""}, fact{o, scopes, pick(t, scopeNames...)})
	}
	switch {
	case o.logsIn():
		options = append(options, redirectURI(o, "other"), redirectURI(o, "other"), restriction(o), restriction(o), narrowing, narrowing)
	case o.name() == "sig":
		options = append(options, slices.Repeat([]fact{{o, jwks, pick(t, "k0", "k1", "k2")}}, 3)...)
	case o.kind() == "client":
		options = append(options, slices.Repeat([]fact{{o, secret, ""}}, 3)...)
	}
	t.recent = append(t.recent, pick(t, options...))
	return t.recent[len(t.recent)-1]
}

// newObject returns the manifest of a new client or scope, or those of a new tenant.
func (t *team) newObject(o object) facts {
	s := factsOf(existence(o))
	maybe := func(p float64, more facts) {
		if t.chance(p) {
			s = s.plus(more)
		}
	}
	switch o.kind() {
	case "tenant":
		maybe(0.85, factsOf(fact{o, login, "corp"}))
		for _, name := range scopeNames {
			maybe(0.6, t.newObject(o.scope(name)))
		}
		for _, id := range clientIDs {
			maybe(0.7, t.newObject(o.client(id)))
		}
	case "client":
		for _, name := range scopeNames {
			maybe(0.5, factsOf(fact{o, scopes, name}))
		}
	}
	if o.name() == "job" {
		s[fact{o, secret, t.newSecret()}] = true
	}
	if o.logsIn() {
		maybe(0.5, factsOf(redirectURI(o, "other")))
	}
	if o.logsIn() || o.kind() == "scope" {
		maybe(0.3, factsOf(restriction(o)))
	}
	return s
}

// commit is merge for a change that the team may revert later.
func (t *team) commit(added, removed facts) {
	t.commits = append(t.commits, t.git)
	t.merge(added, removed)
}

func (t *team) randomMerge() {
	f := t.randomFact()
	needed := []object{f.object.tenant(), f.object}
	if f.field == restrict || f.field == narrowed {
		needed = append(needed, object(f.value))
	}
	for _, o := range needed {
		if !t.git.has(o) {
			t.commit(t.newObject(o), nil)
			return
		}
	}

	others := t.git.where(func(other fact) bool { return other.object == f.object && other.field == f.field })
	empty := factsOf(fact{f.object, explicit, string(f.field)})
	canBeEmpty := managedAs[f.field] != "" && f.field != label && f.field != narrowed
	switch {
	case f.field == secret && f.object.name() == "job":
		t.commit(factsOf(fact{f.object, secret, t.newSecret()}), others)
	case f.field == secret: // the manifest has none
	case f.field == narrowed && !t.git[f]:
		t.commit(factsOf(f, restriction(object(f.value))), nil)
	case canBeEmpty && t.chance(0.4):
		t.commit(empty, others)
	case t.git[f]:
		t.commit(nil, empty.plus(factsOf(f)))
	case f.field == label || f.field == login || f.field == jwks:
		t.commit(factsOf(f), others)
	default:
		t.commit(factsOf(f), nil)
	}
}

// revertMerge returns to the manifests of an earlier commit, but keeps the current secrets.
func (t *team) revertMerge() {
	earlier := pickRecent(t, t.commits)
	keepsSecret := func(f fact) bool { return f.field == secret && t.git.has(f.object) && earlier.has(f.object) }
	t.commit(earlier.minus(earlier.where(keepsSecret)), t.git.minus(t.git.where(keepsSecret)))
}

// rename renames a client, a scope or the upstream, with or without the restriction.
func (t *team) rename() {
	acme := object("tenant/acme")
	if t.git.hasAny(acme, login) && t.chance(0.2) {
		t.commit(factsOf(fact{acme, login, pick(t, "corp", "other")}), t.git.withField(login).where(func(f fact) bool { return f.object == acme }))
		return
	}
	from, to := acme.client("web"), acme.client("web2")
	if t.chance(0.5) {
		from, to = acme.scope(pick(t, scopeNames...)), acme.scope("s4")
	}
	if t.git.has(to) {
		from, to = to, from
	}
	if !t.git.has(from) || t.git.has(to) {
		return
	}
	if t.now.facts.grants(restriction(from)) && t.chance(0.5) {
		t.toggle(restriction(from))
	}

	added := facts{}
	for f := range t.git {
		if f.object == from {
			added[fact{to, f.field, f.value}] = true
		} else if f.field == scopes && f.object.scope(f.value) == from {
			added[fact{f.object, scopes, to.name()}] = true
		}
	}
	if t.chance(0.3) {
		added[restriction(to)] = true
	}
	t.commit(added, factsOf(existence(from)))
}

func (t *team) randomChangeByHand() {
	f, now := t.randomFact(), t.now.facts
	isImpossible := (f.field.isLockout() && !now[f] && !now.canLock(f)) || now.isDangling(f)
	switch {
	case !now.has(f.object) || isImpossible || f.field == login || f.field == gated:
		t.randomMerge()
	case f.field == secret:
		t.rotate(f.object, t.chance(0.4))
	case f.field == narrowed && !now[restriction(object(f.value))]:
		t.toggle(restriction(object(f.value)))
	default:
		t.toggle(f)
	}
}

// retire deletes a restricted target by hand, and then its restriction, as the deletion advises. The team may
// regret that at once.
func (t *team) retire() {
	entries := t.now.facts.withField(restrict).list()
	if len(entries) == 0 {
		return
	}
	entry := pick(t, entries...)
	target, a := object(entry.value), t.keep(t.now, t.model.clone())
	if t.now.facts.has(target) {
		t.toggle(existence(target))
	}
	t.toggle(entry)

	i := slices.IndexFunc(t.revisions, func(r revision) bool { return r.before == a.state })
	if i >= 0 && t.chance(0.4) {
		t.undo(t.revisions[i], t.chance(0.5))
	} else if t.chance(0.5) {
		t.restore(a, target, t.chance(0.5))
	}
}

// retireInGit restricts a client or scope by hand, and then removes its manifest. The restriction stays, because
// the tenant's manifest has none.
func (t *team) retireInGit() {
	targets := slices.DeleteFunc(t.git.objects(), func(o object) bool {
		isTarget := o.kind() == "scope" || o.logsIn()
		return !isTarget || sets(t.git, o.tenant(), restrict) || !t.now.facts.grants(restriction(o))
	})
	if len(targets) == 0 {
		return
	}
	target := pick(t, targets...)
	t.toggle(restriction(target))
	t.commit(nil, factsOf(existence(target)))
	if t.now.facts[restriction(target)] && !t.now.facts.has(target) {
		t.counts["Git deletes a target that was restricted by hand"]++
	}
}

// narrow narrows one of the manifests' restrictions by hand, or removes a redirect URI, and runs the pipeline.
func (t *team) narrow() {
	var options []fact
	for _, f := range t.git.list() {
		narrowing := fact{f.object, narrowed, f.value}
		switch {
		case !t.now.facts[f]:
			continue
		case f.field == restrict && t.now.facts.grants(narrowing):
			options = append(options, narrowing)
		case f == redirectURI(f.object, "other"):
			options = append(options, f)
		}
	}
	if len(options) > 0 {
		f := pick(t, options...)
		t.toggle(f)
		t.pipeline(f.object.owner(), false)
	}
}

// deleteByMistake deletes a client with a secret by hand, and undoes that.
func (t *team) deleteByMistake() {
	client := object("tenant/acme").client(pick(t, "job", "gen"))
	if t.now.facts.has(client) {
		t.toggle(existence(client))
		t.undo(t.revisions[len(t.revisions)-1], true)
	}
}

// incidentWithNewClient restores an archive that is older than a client that was disabled by hand, and runs the
// pipeline, which would create that client again.
func (t *team) incidentWithNewClient() {
	acme := object("tenant/acme")
	unused := slices.DeleteFunc(slices.Clone(clientIDs), func(id string) bool { return t.git.has(acme.client(id)) })
	if len(unused) == 0 || !t.git.has(acme) {
		return
	}
	client, a := acme.client(pick(t, unused...)), t.keep(t.now, t.model.clone())
	t.commit(t.newObject(client), nil)
	if lockout := (fact{client, disabled, ""}); t.now.facts.grants(lockout) {
		t.toggle(lockout)
		t.restore(a, "", true)
		t.pipeline(mainOwner, false)
		t.counts["a restore removes a client that was disabled by hand"]++
	}
}

// incident restores everything after a merge and a change by hand to the same thing, and runs the pipeline.
func (t *team) incident() {
	a := t.keep(t.now, t.model.clone())
	t.randomMerge()
	f := t.recent[len(t.recent)-1]
	if f.field.isLockout() && t.now.facts.grants(f) && f.field != narrowed {
		t.toggle(f)
	}
	if t.chance(0.5) {
		t.pipeline(f.object.owner(), false)
	}
	t.restore(a, pick(t, "", "", f.object.tenant()), true)
	t.pipeline(f.object.owner(), false)
}

func (t *team) randomUndo() {
	if len(t.revisions) > 0 {
		t.undo(pickRecent(t, t.revisions), t.chance(0.5))
	}
}

func (t *team) randomRestore() {
	o := t.randomFact().object
	only := pick(t, "", "", o.tenant(), o.tenant(), o)
	saved := t.restore(pickRecent(t, t.archives), only, t.chance(0.6))
	switch {
	case saved == nil:
	case t.chance(0.2):
		t.counts["a restore is reverted"]++
		t.restore(saved, only, true)
	case t.chance(0.5):
		t.pipeline(o.owner(), false)
	}
}
