package store

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// A small alphabet causes many partial and overlapping matches.
func TestIndexTextAgreesWithBytesIndex(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	generate := func(length int) []byte {
		text := make([]byte, length)
		for i := range text {
			text[i] = "abc"[random.IntN(3)]
		}
		return text
	}
	for range 20_000 {
		doc, text := generate(random.IntN(20)), generate(1+random.IntN(4))
		rare := text[random.IntN(len(text))]
		if got, want := indexText(doc, string(text), rare), bytes.Index(doc, text); got != want {
			t.Fatalf("indexText(%q, %q, %q) = %d, want %d", doc, text, rare, got, want)
		}
	}
}
