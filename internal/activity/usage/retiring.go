package usage

import (
	"bytes"
	"encoding/json"

	"github.com/cpctl/cpctl/pkg/store"
)

// A Rotation is the part of a client's document that describes the overlap of its secrets.
type Rotation struct {
	UpdatedAt store.Time     `json:"updated_at"`
	Secrets   []store.Secret `json:"secrets"`
}

// StillUsed reports whether a secret is retiring, and was last used in the second half of its overlap. Its
// application has then probably not received the new secret. Earlier uses are normal during a rollout.
func (r Rotation) StillUsed(secretID string, lastUse, now store.Time) bool {
	var retiring, active store.Secret
	for _, s := range r.Secrets {
		if s.State == store.SecretActive {
			active = s
		} else if s.ID == secretID {
			retiring = s
		}
	}
	if retiring.ExpiresAt <= now {
		return false
	}
	start := active.CreatedAt
	if start < retiring.CreatedAt { // a rotation back to an earlier secret keeps that secret's creation time
		start = r.UpdatedAt
	}
	return lastUse > start+(retiring.ExpiresAt-start)/2
}

// CountStillUsed returns the number of secrets in img for which [Rotation.StillUsed] is true.
func CountStillUsed(t *Table, img *store.Image, now store.Time) (count int) {
	t.mu.Lock()
	uses := t.uses()
	t.mu.Unlock()

	for _, u := range uses {
		if u.SecretID == "" {
			continue
		}
		doc := img.Get(store.ClientPath(u.Tenant, u.ClientID))
		if doc == nil || !bytes.Contains(doc.Bytes, []byte(store.SecretRetiring)) { // few clients need to be decoded
			continue
		}
		var r Rotation
		if json.Unmarshal(doc.Bytes, &r) == nil && r.StillUsed(u.SecretID, u.Time, now) {
			count++
		}
	}
	return count
}
