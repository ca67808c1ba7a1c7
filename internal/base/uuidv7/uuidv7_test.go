package uuidv7

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestTime(t *testing.T) {
	example := time.Date(2022, 2, 22, 19, 22, 22, 0, time.UTC) // RFC 9562, appendix A.6
	for id, want := range map[string]time.Time{
		"017f22e2-79b0-7cc3-98c4-dc0c0c07398f": example,
		"017F22E2-79B1-7CC3-98C4-DC0C0C07398F": example.Add(time.Millisecond),
		"017f22e2-79b0-4cc3-98c4-dc0c0c07398f": {},
		"deploy-17":                            {},
	} {
		got, ok := Time(id)
		assert.Equal(t, want, got.UTC(), id)
		assert.Equal(t, !want.IsZero(), ok, id)
	}
}
