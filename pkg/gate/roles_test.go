//go:build linux

package gate

import (
	"testing"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

var adminRoles = loginrules.KeycloakService{RealmRoles: []string{"admin"}, ClientRoles: map[string][]string{"api": {"call"}}}.RoleClaims()

func TestServiceSettingsApplyToEarlierTokens(t *testing.T) {
	w := newWorld(t)
	w.moreClaims = adminRoles
	service, person := w.token("app", "read write"), w.token("ana", "read write", "eng")
	strict, dropping := w.gate(Options{}), w.gate(Options{Scopes: []string{"read"}, DropLostScopes: true})
	const roles = `"realm_roles": ["admin", "added"], "client_roles": {"api": ["call"]}`
	for _, c := range []struct{ setting, strict, dropping string }{
		{roles, "read write", "read write"},
		{`"realm_roles": ["admin", "call"], "client_roles": {"other": ["call"]}`, "401", "read write"},
		{`"client_roles": {"api": ["call", "admin"]}`, "401", "read write"},
		{roles + `, "withheld_scopes": ["write"]`, "401", "read"},
		{roles + `, "withheld_scopes": ["read"]`, "401", "401"},
		{roles + `, "witheld_scopes": []`, "401", "401"},
	} {
		t.Log(c.setting)
		w.app.Settings = loginrules.Settings{loginrules.KeycloakSetting: []byte("{" + c.setting + "}")}
		w.publish()
		w.want(strict, service, c.strict)
		w.want(dropping, service, c.dropping)
		w.want(strict, person, "read write")
	}
}

func TestServiceStreamEndsWhenItLosesARole(t *testing.T) {
	const admin, call = `"realm_roles": ["admin"]`, `"client_roles": {"api": ["call"]}`
	for _, c := range []struct {
		name, before, after string
		wantAborted         bool
	}{
		{"loses its first role", admin + "," + call, call, true},
		{"loses a second role", call, "", true},
		{"regains one role and loses another", call, admin, true},
		{"regains a role", "", call, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			w.moreClaims = adminRoles
			setRoles := func(roles string) {
				w.app.Settings = loginrules.Settings{loginrules.KeycloakSetting: []byte("{" + roles + "}")}
				w.publish()
			}
			setRoles(c.before)
			g, token := w.gate(Options{Scopes: []string{"read"}, DropLostScopes: true}), w.token("app", "read")
			earlier := w.openStream(g, token)
			setRoles(c.after)
			reopened := w.openStream(g, token)
			w.must(g.Sweep(t.Context()))
			if aborted := earlier.Err() != nil; aborted != c.wantAborted {
				t.Errorf("the earlier stream was aborted = %t, want %t", aborted, c.wantAborted)
			}
			if err := reopened.Err(); err != nil {
				t.Errorf("the reopened stream has the error %v, want nil", err)
			}
		})
	}
}

func TestServiceRolesAreNotCheckedWithAnEarlierNode(t *testing.T) {
	w := newWorld(t)
	w.moreClaims = adminRoles
	g, token := w.gate(Options{}), w.token("app", "read")
	w.want(g, token, "401")

	w.must(w.tx.Load(store.ClientPath("acme", "app"), []byte(`{"format_version": "1.0", "kind": "client", "tenant": "acme", "client_id": "app",
		"uid": "app-uid", "enabled": true, "grant_types": ["client_credentials"], "scopes": ["read"], "audience": ["`+ledger+`"]}`)))
	revision := w.tx.Advance()
	w.publisher.Publish(w.tx.Freeze(revision, 1))
	w.must(w.publisher.Wait(t.Context(), revision))
	w.want(g, token, "read")
}

func TestRoleAudienceIsIgnored(t *testing.T) {
	w := newWorld(t)
	for derived, want := range map[string]string{"account": "read", ledger: "401"} {
		w.moreClaims = map[string]any{"aud": []string{"account", ledger}, "cpctl_role_aud": []string{derived}}
		w.want(w.gate(Options{}), w.token("ana", "read", "eng"), want)
	}
}
