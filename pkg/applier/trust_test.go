package applier

import (
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func operatorTrust(id, name, tenant string) mutation.Trust {
	return mutation.Trust{ID: id, Name: name, Role: "operator", Tenant: tenant}
}

func TestTrustCreateAndDelete(t *testing.T) {
	level := mutation.Raise{Level: mutation.GateLevel}
	staff, deleted := operatorTrust("0a", "staff", "acme"), mutation.TrustDelete{ID: "0a"}
	withKeys := func(role string) mutation.Trust {
		mirrors := &mutation.TrustedMirrors{AllTenants: true, SigningKeys: true}
		return mutation.Trust{ID: "0a", Name: "staff", Role: role, Mirror: mirrors}
	}
	among := func(others int) func(*world) []mutation.Mutation {
		return func(w *world) []mutation.Mutation {
			for i := range others {
				w.fatal(w.tx.PutSystem(TrustPath(fmt.Sprint(i)), struct{}{}))
			}
			return after(staff, level)(w)
		}
	}
	record, status := TrustPath("staff"), TrustStatusPath("0a")
	check(t, []rule{
		accepts("new trust", after(staff, level), record, status),
		accepts("retry", after(staff, level, staff)),
		rejects("name in use", after(operatorTrust("0b", "staff", "acme"), level, staff),
			store.CodeExists, "already exists"),
		rejects("ID of a deleted trust", after(staff, level, staff, deleted), store.CodeExists, "was already used"),
		rejects("unknown tenant", after(operatorTrust("0a", "staff", "initech"), level), store.CodeNotFound, "initech"),
		accepts("last trust", among(maxTrusts-1), record, status),
		rejects("too many trusts", among(maxTrusts), store.CodeRefused, "limit of 1000 trusts"),
		accepts("signing keys for mirrors", after(withKeys("mirror"), level), record, status, MirrorPath("0a")),
		rejects("signing keys for gates", after(withKeys("gate"), level),
			store.CodeInvalid, "cannot receive signing keys"),

		accepts("deletion", after(deleted, level, staff), record, status),
		accepts("deletion revokes mirrors", after(deleted, level, withKeys("mirror")),
			record, status, MirrorPath("0a")),
		accepts("deletion spares a token with the same ID", after(deleted, level, staff, mirrorToken("0a")),
			record, status),
		accepts("late retry spares a successor",
			after(deleted, level, staff, deleted, operatorTrust("0b", "staff", ""))),
		rejects("deletion of an unknown trust", after(deleted, level), store.CodeNotFound, "no trust has the ID"),
		rejects("revocation as a token", after(mutation.TokenRevoke{ID: "0a"}, level, withKeys("mirror")),
			store.CodeRefused, "is the ID of a trust"),
	})
}

func TestTrustLoginUsesAJWTOnce(t *testing.T) {
	level := mutation.Raise{Level: mutation.TrustLevel}
	staff, other := operatorTrust("0a", "staff", ""), operatorTrust("0b", "other", "")
	login := func(trust, key string) mutation.Login {
		return mutation.Login{Trust: trust, PublicKey: key, Hash: "ab", ExpiresAt: begin + hour}
	}
	first := login("0a", "key")
	check(t, []rule{
		accepts("first use", at(begin+hour-1, after(first, level, staff)), LoginPath(first)),
		accepts("retry", after(first, level, staff, first)),
		rejects("other key", after(login("0a", "other"), level, staff, first), store.CodeDenied, "already used"),
		rejects("other trust", after(login("0b", "key"), level, staff, other, first), store.CodeDenied, "already used"),
		rejects("expired", at(begin+hour, after(first, level, staff)), store.CodeDenied, "the JWT expired"),
		rejects("unknown trust", after(first, level), store.CodeDenied, "the trust was deleted"),
		rejects("deleted trust", after(first, level, staff, mutation.TrustDelete{ID: "0a"}),
			store.CodeDenied, "the trust was deleted"),
		accepts("record is kept while valid", at(begin+hour-1, after(mutation.LoginExpiry{}, level, staff, first))),
		accepts("record expires", at(begin+hour, after(mutation.LoginExpiry{}, level, staff, first)), LoginPath(first)),
	})
}
