//go:build linux || darwin

package dev

import (
	_ "embed"
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/apply"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// testSecret is the secret of every client.
const testSecret = "cpctl-dev-secret-not-for-production"

//go:embed sample.yaml
var sample []byte

// manifests are the objects to create.
type manifests struct {
	wanted    []plan.Wanted
	documents map[string]*manifest.Document // for the positions of errors
	isSample  bool
}

// readManifests reads the files, or the sample if there are none.
func readManifests(env *cli.Env, files, values []string) (m manifests, err error) {
	if len(files) > 0 {
		m.wanted, m.documents, err = apply.ReadWithoutSecrets(env, files, values)
		return m, err
	}
	if len(values) > 0 {
		return m, cli.Usagef("--values requires -f")
	}
	m.isSample = true
	docs, err := manifest.Parse("sample", sample)
	if err == nil {
		m.wanted, m.documents, err = manifest.WantedOf(docs, env.Tenant)
	}
	return m, err
}

// adapt replaces what cannot work outside production. It skips invalid manifests, which the node reports.
func (m manifests) adapt(base string) manifests {
	policies := map[string][]string{} // the allowed authentication methods, by tenant
	for i := range m.wanted {
		w := &m.wanted[i]
		if w.Kind != kinds.Scope {
			omitSettings(w)
		}
		if w.Kind == kinds.Client {
			omitLocalLinks(w)
		}
		if w.Kind == kinds.Tenant {
			edit(w, nil, output.TextMember("issuer", base+"/"+w.Tenant))
			if t, err := manifest.Complete(*w); err == nil {
				policies[w.Tenant] = t.(*store.Tenant).OAuthPolicy.TokenEndpointAuthMethodsAllowed
			}
		}
	}

	// The secret is public, so it needs neither a salt nor the slow hash that the node would choose for it.
	hashes := []string{pki.HashSecret(testSecret, [16]byte{})}
	for i := range m.wanted {
		w := &m.wanted[i]
		doc, err := manifest.Complete(*w)
		c, isClient := doc.(*store.Client)
		if err != nil || !isClient {
			continue
		}
		if c.UsesSecret() || replaceWorkload(w, c, policies[w.Tenant]) {
			w.SecretHashes = hashes
		}
	}
	return m
}

// omitSettings keeps only the settings that the provider reads, because the others can refer to secrets.
func omitSettings(w *plan.Wanted) {
	fields, _ := output.Members(w.Manifest) // it has been parsed before
	text, _ := output.Lookup(fields, "settings")
	settings, _ := output.Members(text)
	edit(w, []string{"settings"})
	settings = slices.DeleteFunc(settings, func(m output.Member) bool { return !strings.HasPrefix(m.Name, loginrules.SettingPrefix) })
	if len(settings) > 0 {
		edit(w, nil, output.Member{Name: "settings", Value: output.Object(settings)})
	}
}

// omitLocalLinks removes the consent page's links to an application at http://NAME.localhost. A cluster accepts
// such a host only in redirect URIs, but one placeholder often fills in both.
func omitLocalLinks(w *plan.Wanted) {
	var fields map[string]any
	json.Unmarshal(w.Manifest, &fields) // it has been parsed before
	for _, name := range []string{"client_uri", "logo_uri", "tos_uri", "policy_uri"} {
		link, _ := fields[name].(string)
		if u, err := url.Parse(link); err == nil && u.Scheme == "http" && strings.HasSuffix(u.Hostname(), ".localhost") {
			edit(w, []string{name})
		}
	}
}

// replaceWorkload makes a workload's client authenticate with a secret, because its platform issues no JWTs
// here. It reports false if c has no workload, or if the allowed methods include no secret.
func replaceWorkload(w *plan.Wanted, c *store.Client, allowed []string) bool {
	i := slices.IndexFunc(allowed, func(method string) bool { return strings.HasPrefix(method, "client_secret_") })
	if c.Workload == nil || i < 0 {
		return false
	}
	grants, _ := output.JSON(c.GrantTypes) // their default depends on the workload
	edit(w, []string{"workload", "jwks", "jwks_uri", "token_endpoint_auth_signing_alg"},
		output.TextMember("token_endpoint_auth_method", allowed[i]), output.Member{Name: "grant_types", Value: grants})
	return true
}

// edit removes and sets fields of a manifest.
func edit(w *plan.Wanted, remove []string, set ...output.Member) {
	fields, _ := output.Members(w.Manifest) // it has been parsed before
	fields = slices.DeleteFunc(fields, func(f output.Member) bool { return slices.Contains(remove, f.Name) })
	for _, f := range set {
		fields = output.Put(fields, f.Name, f.Value)
	}
	w.Manifest = output.Object(fields)
}
