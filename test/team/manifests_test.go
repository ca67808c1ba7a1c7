//go:build integration

package team

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"slices"
	"strings"
)

// managedAs has the name under which the cluster lists a field that a manifest may or may not set.
var managedAs = map[field]string{
	disabled: "enabled", suspended: "state", gated: "gated", label: "labels.note",
	login: "login.upstream", deny: "login.deny", restrict: "login.restrict", narrowed: "login.restrict",
}

// sets reports whether an object's manifest sets a field.
func sets(git facts, o object, name field) bool {
	switch name {
	case exists, scopes, redirect, jwks:
		return true
	case narrowed:
		name = restrict
	}
	return git[fact{o, explicit, string(name)}] || git.hasAny(o, name)
}

// tidy removes what refers to something that the manifests lack, and adds what they need, as the author of a
// merge would.
func tidy(git facts) facts {
	if globex := object("tenant/globex"); git.has(globex) { // a prune stops if two tenants lose all clients or scopes
		git = git.plus(factsOf(existence(globex.client("gen")), existence(globex.scope("s1"))))
	}
	git = git.where(func(f fact) bool { return git.has(f.object) && git.has(f.object.tenant()) })
	git = git.where(func(f fact) bool {
		switch {
		case f.field == narrowed && !git[restriction(object(f.value))]:
			return false
		case f.field == explicit && field(f.value).isRule():
			return git.hasAny(f.object, login)
		case f.field.isLockout():
			return git.canLock(f)
		}
		return !git.isDangling(f)
	})
	for _, o := range git.objects() {
		if o.logsIn() {
			git[redirectURI(o, "cb")] = true
		}
		if o.name() == "sig" && !git.hasAny(o, jwks) {
			git[fact{o, jwks, "k0"}] = true
		}
	}
	return git
}

// redirectURI gives the clients web and web2 the same URIs, because one is the other's new name.
func redirectURI(o object, path string) fact {
	return fact{o, redirect, "https://" + strings.TrimSuffix(o.name(), "2") + ".example/" + path}
}

// afterApply predicts the result of an apply with --prune and --prune-tenants. It omits the secrets that the apply
// generates or retires.
func afterApply(now *state, git facts, owner string) facts {
	kept := now.facts.where(func(f fact) bool {
		isManaged := sets(git, f.object, f.field) || slices.Contains(now.docs[f.object].Applied.Fields, managedAs[f.field])
		return f.object.owner() != owner || (git.has(f.object) && !isManaged)
	})
	next := kept.plus(git.minus(git.withField(explicit)))
	return next.where(func(f fact) bool { return !f.field.isRule() || next.hasAny(f.object, login) })
}

type document = map[string]any

// manifest returns an object's manifest.
func manifest(git facts, o object) document {
	doc := document{"kind": o.kind(), "tenant": o.slug()}
	switch o.kind() {
	case "tenant":
		doc = tenantManifest(git, o)
	case "client":
		maps.Copy(doc, clientFields(git, o))
	case "scope":
		doc["name"] = o.name()
	}
	for _, note := range git.values(o, label) {
		doc["labels"] = document{"note": note}
	}
	return doc
}

func tenantManifest(git facts, o object) document {
	doc := document{"kind": "tenant", "slug": o.slug(), "issuer": "https://id.example/" + o.slug()}
	if git.hasAny(o, suspended) {
		doc["state"] = "suspended"
	} else if sets(git, o, suspended) {
		doc["state"] = "active"
	}
	if sets(git, o, gated) {
		doc["gated"] = git.hasAny(o, gated)
	}
	if sets(git, o, login) {
		doc["login"] = nil
	}
	for _, upstream := range git.values(o, login) {
		fields := document{"upstream": upstream, "allow": []document{{"groups": "staff"}}}
		if sets(git, o, deny) {
			fields["deny"] = denyRules(git, o)
		}
		if sets(git, o, restrict) {
			fields["restrict"] = restrictions(git, o)
		}
		doc["login"] = fields
	}
	return doc
}

// clientFields describes a public client, job with a chosen secret, gen with a generated one, or sig with keys.
func clientFields(git facts, o object) document {
	doc := document{"client_id": o.name(), "scopes": git.values(o, scopes)}
	if o.logsIn() {
		doc["token_endpoint_auth_method"], doc["redirect_uris"] = "none", git.values(o, redirect)
	} else {
		doc["grant_types"] = []string{"client_credentials"}
	}
	if git.hasAny(o, jwks) {
		doc["token_endpoint_auth_method"], doc["jwks"] = "private_key_jwt", keySet(git, o)
	}
	for _, name := range git.values(o, secret) {
		doc["client_secret"] = document{"file": "../" + name}
	}
	if sets(git, o, disabled) {
		doc["enabled"] = !git.hasAny(o, disabled)
	}
	return doc
}

func denyRules(s facts, tenant object) []document {
	rules := []document{}
	for _, email := range s.values(tenant, deny) {
		rules = append(rules, document{"email": email})
	}
	return rules
}

func restrictions(s facts, tenant object) []document {
	entries := []document{}
	for _, value := range s.values(tenant, restrict) {
		allow := []document{{"groups": "hr"}}
		if s[fact{tenant, narrowed, value}] {
			allow = []document{}
		}
		entries = append(entries, document{object(value).kind(): object(value).name(), "allow": allow})
	}
	return entries
}

// keySet returns a client's JWKS. A key's ID determines the key.
func keySet(s facts, client object) document {
	var keys []document
	for _, kid := range s.values(client, jwks) {
		seed := sha256.Sum256([]byte(kid))
		public := ed25519.NewKeyFromSeed(seed[:]).Public().(ed25519.PublicKey)
		keys = append(keys, document{"kty": "OKP", "crv": "Ed25519", "kid": kid, "x": base64.RawURLEncoding.EncodeToString(public)})
	}
	return document{"keys": keys}
}
