package applier

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestCertsAndTokensGetTheTenantUIDAtLevel4(t *testing.T) {
	w := populated(t)
	w.must(w.system(mutation.SysLevel, mutation.Raise{Level: 3}))
	uid := w.tx.TenantUID("acme")
	want := func(when string, uids map[string]string) {
		t.Helper()
		for path, uid := range uids {
			var record struct {
				TenantUID string `json:"tenant_uid"`
			}
			if !w.tx.System(path, &record) || record.TenantUID != uid {
				t.Errorf("%s: %s has tenant uid %q, want %q", when, path, record.TenantUID, uid)
			}
		}
	}

	w.must(w.system(mutation.SysCert, person("c1", "ana")))
	w.must(w.system(mutation.SysCert, person("c2", "bob")))
	w.must(w.system(mutation.SysRevoke, mutation.Revoke{FirstSerial: "c2", Why: "lost"}))
	w.must(w.system(mutation.SysToken, bound(oneUse("t1", "reader", "ci"), "acme")))
	w.must(w.system(mutation.SysToken, oneUse("t2", "reader", "unbound")))
	want("at level 3", map[string]string{CertPath("c1"): "", TokenPath("t1"): ""})

	// This command is built before the cluster level is raised, and applied
	// afterward.
	late := w.command(w.system(mutation.SysToken, bound(oneUse("t3", "reader", "late"), "acme")))
	w.must(w.system(mutation.SysLevel, mutation.Raise{Level: 4}))
	w.apply(late)
	w.must(w.system(mutation.SysCert, person("c3", "eve")))
	want("at level 4", map[string]string{
		CertPath("c1"): uid, CertPath("c2"): "", CertPath("c3"): uid,
		TokenPath("t1"): uid, TokenPath("t2"): "", TokenPath("t3"): uid,
	})
}

func TestCredentialsOfADeletedTenantGetNoCertificate(t *testing.T) {
	w := populated(t)
	w.must(w.system(mutation.SysLevel, mutation.Raise{Level: 4}))
	const former = "01900000-0000-7000-8000-00000000f00d"
	old := person("c1", "ana")
	old.TenantUID = former
	w.fatal(w.tx.PutSystem(CertPath("c1"), old))
	oldToken := mutation.TokenRecord{Token: bound(oneUse("t1", "reader", "ci"), "acme"), TenantUID: former}
	w.fatal(w.tx.PutSystem(TokenPath("t1"), oldToken))

	renewed := person("c2", "ana")
	renewed.FirstSerial = "c1"
	renewal := w.system(mutation.SysCert, renewed)
	enrollment := w.system(mutation.SysEnrol, use("t1", "key", "c3", "reader", "ci"))
	for _, m := range []mutation.Mutation{renewal, enrollment} {
		if refusal := w.do(m).Refusal; refusal == nil || refusal.Code != store.CodeDenied {
			t.Errorf("%s: %v, want denied", m.Kind, refusal)
		}
	}
}

func TestRaisingTheLevelBindsOnlyOpenTokens(t *testing.T) {
	token, level := bound(oneUse("t1", "reader", "ci"), "acme"), mutation.Raise{Level: bindingLevel}
	check(t, []rule{
		accepts("open", after(level, token), TokenPath("t1")),
		accepts("used", after(level, token, use("t1", "key", "c1", "reader", "ci"))),
		accepts("revoked", after(level, token, mutation.TokenRevoke{ID: "t1"})),
	})
}

func TestRemovingATenantRevokesOnlyItsCredentials(t *testing.T) {
	for name, remove := range map[string]func(*world){
		"deletion": func(w *world) { w.must(w.delete(mutation.TenantDelete, "acme", "", 0)) },
		"apply":    func(w *world) { w.must(w.changing(nil, w.below("acme")...)) },
		"restore of another tenant with that slug": func(w *world) {
			w.stage("st1", mutation.StageDoc{Path: tenantAt("acme"), Bytes: w.createTenant("acme", `{}`)[0].Payload})
			w.must(w.commit("st1", 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := mirrorWorld(t)
			certificate := func(slug, serial, line string) mutation.Mutation {
				c := person(serial, slug)
				c.Tenant, c.FirstSerial = slug, line
				return w.system(mutation.SysCert, c)
			}
			login := func(slug string) mutation.Mutation {
				return w.system(mutation.SysLogin, mutation.Login{Trust: slug, Hash: slug, ExpiresAt: begin + hour})
			}
			redeem := func(slug string) mutation.Mutation {
				return w.system(mutation.SysEnrol, use(slug, "key", "new-"+slug, "reader", slug))
			}
			for _, slug := range []string{"acme", "globex"} {
				w.must(certificate(slug, slug, ""))
				w.must(w.system(mutation.SysTrust, operatorTrust(slug, slug, slug)))
				w.must(w.system(mutation.SysToken, bound(oneUse(slug, "reader", slug), slug)))
			}

			remove(w)
			renewed := w.do(certificate("acme", "a2", "acme"))
			wantResult(t, "renewal", renewed, store.CodeDenied, "tenant acme was deleted")
			wantResult(t, "trust", w.do(login("acme")), store.CodeDenied, "the trust was deleted")
			wantResult(t, "token", w.do(redeem("acme")), store.CodeDenied, "was revoked")
			w.must(certificate("globex", "g2", "globex"), login("globex"), redeem("globex"))
		})
	}
}
