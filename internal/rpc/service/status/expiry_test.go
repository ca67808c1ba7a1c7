package status

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/cpctl/cpctl/internal/rpc/service/mirrors"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

func onDay(n int) store.Time {
	return store.TimeOf(time.Date(2030, time.June, 1+n, 0, 0, 0, 0, time.UTC))
}

func imageOf(t *testing.T, docs map[string]any) *store.Image {
	t.Helper()
	tx := store.NewImage().Begin()
	for path, doc := range docs {
		b, err := json.Marshal(doc)
		if err == nil {
			err = tx.Load(path, b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	img, _ := tx.Freeze(1, 1)
	return img
}

func TestExpiringCAIsReportedUntilItIsRetired(t *testing.T) {
	ca := func(daysLeft int) string {
		a, err := pki.NewAuthority("c", onDay(daysLeft).Std().Add(-pki.AuthorityLife))
		if err != nil {
			t.Fatal(err)
		}
		return string(a.CertPEM())
	}
	for name, c := range map[string]struct {
		state  mutation.Found
		expiry store.Time
		phase  string
	}{
		"not due":   {mutation.Found{CA: ca(181)}, 0, ""},
		"due":       {mutation.Found{CA: ca(180)}, onDay(180), cluster.CAOne},
		"expired":   {mutation.Found{CA: ca(-1)}, onDay(-1), cluster.CAOne},
		"announced": {mutation.Found{CA: ca(9), ExtraCA: mutation.ExtraCA{NextCA: ca(3000)}}, onDay(9), cluster.CAAnnounced},
		"switched":  {mutation.Found{ExtraCA: mutation.ExtraCA{OldCA: ca(9)}, CA: ca(3000)}, onDay(9), cluster.CASwitched},
	} {
		if expiry, phase := expiringCA(imageOf(t, map[string]any{applier.ClusterPath: c.state}), onDay(0)); expiry != c.expiry || phase != c.phase {
			t.Errorf("%s: got %s, %q; want %s, %q", name, expiry, phase, c.expiry, c.phase)
		}
	}
}

func TestExpiringTokensAreThoseThatNeedAReplacement(t *testing.T) {
	docs := map[string]any{}
	registrar := func(id, name, tenant string, daysLeft int) *mutation.TokenRecord {
		r := &mutation.TokenRecord{CreatedAt: onDay(daysLeft - 90)}
		r.ID, r.Role, r.Name, r.Tenant, r.ExpiresAt = id, "registrar", name, tenant, onDay(daysLeft)
		docs[applier.TokenPath(id)] = r
		return r
	}
	mirror := func(id, name string, daysLeft int) *mutation.MirrorRecord {
		r := &mutation.MirrorRecord{CreatedAt: onDay(daysLeft - 3000)}
		r.ID, r.Hash, r.Name, r.ExpiresAt = id, "hash", name, onDay(daysLeft)
		docs[applier.MirrorPath(id)] = r
		return r
	}
	registrar("due", "a", "acme", 15)
	registrar("other-tenant", "a", "globex", 16)
	registrar("revoked-successor", "a", "acme", 80).RevokedAt = onDay(-1)
	registrar("replaced", "b", "acme", 1)
	registrar("successor", "b", "acme", 80)
	registrar("login", "c", "acme", 1).Role = "operator"
	mirror("long-lived", "d", 180)
	mirror("other-role", "d", 181).Gate = true
	mirror("trust", "d", 999).Hash = ""
	mirror("revoked", "d", 999).RevokedAt = onDay(-1)
	mirror("used", "e", 1)
	mirror("unused", "e", 1)
	mirror("unlimited", "e", 0).ExpiresAt = 0
	mirror("expired-used", "f", -1)
	mirror("expired-unused", "g", -1)
	var reports []mirrors.Report
	for _, id := range []string{"used", "unlimited", "expired-used"} {
		reports = append(reports, mirrors.Report{Mirror: cluster.Mirror{TokenID: id}})
	}
	tokens, admin := reusableTokens(imageOf(t, docs), onDay(0)), access.Actor{Role: access.Admin}

	var ids []string
	var anonymous []cluster.Token
	expiring := expiringTokens(tokens, reports, admin, onDay(0))
	for _, token := range expiring {
		ids = append(ids, token.ID)
		anonymous = append(anonymous, cluster.Token{Role: token.Role, State: token.State, ExpiresAt: token.ExpiresAt})
	}
	if want := []string{"expired-used", "used", "due", "long-lived"}; !slices.Equal(ids, want) {
		t.Errorf("an admin sees %v, want %v", ids, want)
	}
	if got := expiringTokens(tokens, reports, access.Actor{Role: access.Operator}, onDay(0)); !slices.Equal(got, anonymous) {
		t.Errorf("an operator sees %+v, want %+v", got, anonymous)
	}
	if got := expiringTokens(slices.Repeat(expiring, 1000), reports, admin, onDay(0)); len(got) != 2*maxTokensPerRole {
		t.Errorf("%d tokens of two roles are listed", len(got))
	}
}
