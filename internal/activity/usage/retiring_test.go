package usage

import (
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/store"
)

func TestStillUsedCoversTheSecondHalfOfAnOverlap(t *testing.T) {
	hour := func(n time.Duration) store.Time { return start.Add(store.Duration(n * time.Hour)) }
	old := store.Secret{ID: "s1", State: store.SecretRetiring, CreatedAt: hour(-100), ExpiresAt: hour(24)}
	rotated := Rotation{UpdatedAt: hour(19), Secrets: []store.Secret{{ID: "s2", State: store.SecretActive, CreatedAt: hour(0)}, old}}
	rotatedBack := Rotation{UpdatedAt: hour(0), Secrets: []store.Secret{{ID: "s2", State: store.SecretActive, CreatedAt: hour(-900)}, old}}
	for _, c := range []struct {
		name         string
		rotation     Rotation
		secretID     string
		lastUse, now store.Time
		want         bool
	}{
		{"second half", rotated, "s1", hour(13), hour(20), true},
		{"first half", rotated, "s1", hour(11), hour(20), false},
		{"never used", rotated, "s1", 0, hour(20), false},
		{"expired", rotated, "s1", hour(13), hour(24), false},
		{"active secret", rotated, "s2", hour(13), hour(20), false},
		{"revoked secret", rotated, "s0", hour(13), hour(20), false},
		{"second half after a rotation back", rotatedBack, "s1", hour(13), hour(20), true},
		{"first half after a rotation back", rotatedBack, "s1", hour(11), hour(20), false},
	} {
		if got := c.rotation.StillUsed(c.secretID, c.lastUse, c.now); got != c.want {
			t.Errorf("%s: StillUsed = %t, want %t", c.name, got, c.want)
		}
	}
}
