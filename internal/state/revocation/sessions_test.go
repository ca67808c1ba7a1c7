package revocation

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/internal/base/doclimit"
	"github.com/cpctl/cpctl/pkg/store"
)

// fullTenant returns a tenant that has no room for another revocation of one user.
func fullTenant(t *testing.T, prefix string) *store.Tenant {
	tenant, err := store.CompleteTenant(nil, []byte(`{"slug": "acme"}`))
	if err != nil {
		t.Fatal(err)
	}
	tenant.UID = "uid"
	for i := 0; ; i++ {
		next, id := *tenant, fmt.Sprint(prefix, i)
		if !RevokeSessions(&next, store.SessionRevocation{ID: id, Claims: map[string]string{"sub": id}, RevokedAt: 100}) {
			return tenant
		}
		tenant = &next
	}
}

func TestRevokeSessionsOfEveryoneFitsAFullListAndAnEarlierClock(t *testing.T) {
	full := fullTenant(t, "a")
	next := *full
	if fits := RevokeSessions(&next, store.SessionRevocation{ID: "all", RevokedAt: 50}); !fits || len(next.SessionRevocations) != 1 {
		t.Fatalf("got %v", next.SessionRevocations)
	}
	if !KeepsSessions(full, &next, 100) || KeepsSessions(&next, full, 100) {
		t.Error("the new revocation must replace the old ones, but not the reverse")
	}
}

func TestRevokeSessionsLeavesRoomForDenyRules(t *testing.T) {
	rules := func(count int, padding string) string {
		var list []string
		for i := range count {
			list = append(list, fmt.Sprintf(`{"email": "former.employee%d%s@acme.example"}`, i, padding))
		}
		return strings.Join(list, ",")
	}
	tenant, err := store.CompleteTenant(nil, []byte(`{"slug": "acme", "login": {"upstream": "corp", "allow": [`+rules(300, strings.Repeat("x", 100))+`]}}`))
	if err != nil {
		t.Fatal(err)
	}
	revoke := func(sub string) bool {
		next := *tenant
		fits := RevokeSessions(&next, store.SessionRevocation{ID: sub, Claims: map[string]string{"sub": sub}, RevokedAt: 100})
		if fits {
			tenant = &next
		}
		return fits
	}
	count := 0
	for revoke(fmt.Sprint(count)) {
		count++
	}
	if count == 0 || count >= doclimit.SessionRevocations {
		t.Fatalf("%d revocations fit, so the size was not the limit", count)
	}

	if tenant, err = store.CompleteTenant(tenant, []byte(`{"login": {"deny": [`+rules(30, "")+`]}}`)); err != nil {
		t.Fatalf("no room for deny rules: %v", err)
	}
	if !revoke("0") {
		t.Error("a revocation that replaces another one was refused")
	}
}

func TestMergeSessionsRevokesAllIfTheListsDoNotFit(t *testing.T) {
	tx, archived := store.NewImage().Begin(), fullTenant(t, "a")
	if err := SaveSessions(tx, fullTenant(t, "b"), 100); err != nil {
		t.Fatal(err)
	}
	if err := MergeSessions(tx, archived, 200); err != nil {
		t.Fatal(err)
	}
	if got := archived.SessionRevocations; len(got) != 1 || got[0].Claims != nil {
		t.Errorf("got %v", got)
	}

	if err := SaveSessions(tx, new(store.Tenant), store.Time(100).Add(sessionsKept)); err != nil || tx.Get(sessionsPath("uid")) != nil {
		t.Errorf("the expired list was not deleted: %v", err)
	}
}
