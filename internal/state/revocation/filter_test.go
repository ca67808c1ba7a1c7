package revocation

import (
	"slices"
	"testing"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestMergeSecretsKeepsAnArchivedRetiringSecret(t *testing.T) {
	const now = 100
	active := store.Secret{ID: "s4", Hash: "active", State: store.SecretActive}
	retiring := func(id, hash string, expiry store.Time) store.Secret {
		return store.Secret{ID: id, Hash: hash, State: store.SecretRetiring, ExpiresAt: expiry}
	}
	currentRetiring := retiring("s3", "current", now+1)

	for _, tt := range []struct {
		name           string
		archived, want store.Secret
	}{
		{"valid", retiring("s1", "archived", now+1), retiring("s1", "archived", now+1)},
		{"expired", retiring("s1", "archived", now), currentRetiring},
		{"also current", retiring("s1", "active", now+1), currentRetiring},
		{"id of the active secret", retiring("s4", "archived", now+1), retiring("s1", "archived", now+1)},
		{"id of an ended secret", retiring("s2", "archived", now+1), retiring("s1", "archived", now+1)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			archived := &store.Client{Secrets: []store.Secret{tt.archived}}
			current := &store.Client{Secrets: []store.Secret{active, currentRetiring}, EndedSecrets: []store.EndedSecret{{ID: "s2"}}}

			got := (&Known{now: now}).mergeSecrets(archived, current)
			if want := []store.Secret{active, tt.want}; !slices.Equal(got, want) {
				t.Errorf("got %+v, want %+v", got, want)
			}
		})
	}
}

func TestRestoredClientKeepsRevocationReasons(t *testing.T) {
	tx := store.NewImage().Begin()
	tx.SetCounters(store.Counters{Level: Level})
	img, _ := tx.Freeze(1, 1)

	// After an earlier restore, two secrets can have the same ID.
	ended := []store.EndedSecret{
		{ID: "s2", Hash: "third", EndedAt: 30, EndedBy: "operator/ana"},
		{ID: "s2", Hash: "second", EndedAt: 20, EndedBy: "operator/ana", Reason: "precaution"},
		{ID: "s1", Hash: "first", EndedAt: 10, EndedBy: "operator/ana", Reason: "leaked"},
	}
	restored := new(store.Client)
	In(img, 100).keepEndedSecrets(restored, &store.Client{EndedSecrets: ended})
	if !slices.Equal(restored.EndedSecrets, ended) {
		t.Errorf("got %+v, want %+v", restored.EndedSecrets, ended)
	}
}
