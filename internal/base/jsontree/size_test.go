package jsontree

import (
	"encoding/json"
	"testing"
)

func TestSentSizeRawMatchesTheEncoder(t *testing.T) {
	for r := range rune(0x2100) {
		raw := AppendString(nil, "a"+string(r)+string(r))
		if got, want := SentSizeRaw(raw), SentSize(json.RawMessage(raw)); got != want {
			t.Errorf("SentSizeRaw(%s) = %d, want %d", raw, got, want)
		}
	}
}
