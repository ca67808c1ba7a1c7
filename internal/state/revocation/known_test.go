package revocation

import (
	"fmt"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestCheckKey(t *testing.T) {
	const revoked = "key k1 was revoked at 1970-01-01T00:00:01Z, and"
	for _, tt := range []struct {
		name           string
		state          contents
		tenant, reason string
	}{
		{"valid", contents{keyset(key("k1", "active"), key("k2", "revoked")), revokedKey("k3")}, "acme", ""},
		{"recorded", contents{revokedKey("k1")}, "acme", revoked},
		{"listed", contents{keyset(key("k1", "revoked"))}, "acme", revoked},
		{"listed by another tenant", contents{keyset(key("k1", "revoked"))}, "globex", revoked},
		{"public part", contents{verifyOnly(revokedKey("k1"))}, "acme", revoked},
		{"public part in another tenant", contents{verifyOnly(revokedKey("k1"))}, "globex", ""},
		{"public and then private part", contents{verifyOnly(revokedKey("k1")), revokedKey("k1")}, "globex", revoked},
	} {
		t.Run(tt.name, func(t *testing.T) {
			wantError(t, In(tt.state.image(t), now).CheckKey(tt.tenant, new(key("k1", "active"))), tt.reason)
		})
	}
}

func TestCheckSecret(t *testing.T) {
	// Like the leader, this function computes a slow hash only for a secret without a mark.
	isS1 := func(s store.Secret) bool {
		if s.Mark != "" {
			return s.Mark == "mark-s1"
		}
		return s.Hash == "hash-s1"
	}
	foreign := revokedSecret("s1")
	foreign.Mark = "of another cluster"
	followedBy := func(count int, e Entry) contents {
		state := contents{e}
		for i := range count {
			newer := revokedSecret(fmt.Sprint("s", i+2))
			newer.At = now
			state = append(state, newer)
		}
		return state
	}

	for _, tt := range []struct {
		name   string
		state  contents
		reason string
	}{
		{"valid", contents{web(activeSecret("s1")), revokedSecret("s2")}, ""},
		{"recorded", contents{revokedSecret("s1")}, revokedByAna},
		{"listed", contents{withEnded(web(), "s1")}, revokedByAna},
		{"expired", contents{web(retiringSecret("s1", now))}, "expired at"},
		{"hash of a token", contents{revokedToken("hash-s1")}, ""},
		{"old", followedBy(maxRehashed, revokedSecret("s1")), revokedByAna},
		{"recent with a foreign mark", followedBy(maxRehashed-1, foreign), revokedByAna},
		{"old with a foreign mark", followedBy(maxRehashed, foreign), ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			wantError(t, In(tt.state.image(t), now).CheckSecret(webRef, isS1), tt.reason)
		})
	}
}

func TestAddSecretSkipsTheIDsOfRecordedRevocations(t *testing.T) {
	known := In(contents{revokedSecret("s5")}.image(t), now)
	for _, tt := range []struct {
		name      string
		createdAt store.Time
		want      string
	}{
		{"same client", past, "s6"},
		{"client created after the revocation", past + 1, "s2"},
		{"client that is being created", 0, "s2"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := withEnded(web(), "s1")
			c.CreatedAt = tt.createdAt
			must(t, known.AddSecret(c, store.Secret{Hash: "new"}, now, 0))
			if got := c.Secrets[0].ID; got != tt.want {
				t.Errorf("the new secret is %s, want %s", got, tt.want)
			}
			if len(c.EndedSecrets) != 1 {
				t.Errorf("ended_secrets = %+v, want only s1", c.EndedSecrets)
			}
		})
	}
}

func TestAffectsClient(t *testing.T) {
	for _, tt := range []struct {
		name  string
		state contents
		want  bool
	}{
		{"unknown client", nil, false},
		{"only an active secret", contents{web(activeSecret("s1"))}, false},
		{"recorded revocation", contents{revokedSecret("s1")}, true},
		{"listed revocation", contents{withEnded(web(), "s1")}, true},
		{"retiring secret", contents{web(retiringSecret("s1", past))}, true},
		{"self-registered", contents{registered("")}, true},
	} {
		if got := In(tt.state.image(t), now).AffectsClient(webRef); got != tt.want {
			t.Errorf("AffectsClient(%s) = %t, want %t", tt.name, got, tt.want)
		}
	}
}
