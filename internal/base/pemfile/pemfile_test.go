package pemfile

import (
	"encoding/asn1"
	"encoding/pem"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// certificate returns a block of several lines that has the outer form of a certificate.
func certificate(name string) string {
	der, _ := asn1.Marshal([]string{strings.Repeat(name, 200)}) // strings can always be encoded
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// blocksOf returns the blocks that Go decodes in text, and nothing else.
func blocksOf(text []byte) (blocks string) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks += string(pem.EncodeToMemory(block))
	}
	return blocks
}

func TestNormalizeKeepsEveryBlockOfJoinedFiles(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	for range 200 {
		var joined, want string
		for _, name := range []string{"a", "b", "c"} {
			file := strings.TrimSpace(certificate(name)) + pick("", "\n", "\n\nsubject=CN=next\n")
			joined += pick("", "\ufeff") + strings.ReplaceAll(file, "\n", pick("\n", "\r\n"))
			want += certificate(name)
		}
		got, err := Normalize([]byte(joined))
		require.NoError(t, err, "%q", joined)
		require.Equal(t, want, blocksOf(got), "%q", joined)
	}
}

func TestNormalizeIgnoresCommentedBlocks(t *testing.T) {
	retired := strings.TrimSpace(certificate("b")) + certificate("c")
	commented := "# " + strings.ReplaceAll(retired, "\n", "\n# ") + "\n"
	got, err := Normalize([]byte(commented + certificate("a") + commented))
	require.NoError(t, err)
	assert.Equal(t, certificate("a"), blocksOf(got))
}

func TestNormalizeRefusesADamagedBlock(t *testing.T) {
	block := certificate("b")
	lines := strings.SplitAfter(block, "\n")
	for name, damaged := range map[string]string{
		"no BEGIN":       strings.TrimPrefix(block, lines[0]),
		"truncated":      block[:100] + "\n",
		"a lost line":    strings.Replace(block, lines[2], "", 1),
		"invalid base64": strings.Replace(block, lines[2], "?\n", 1),
		"indented":       "  " + strings.Join(lines, "  ") + "\n",
		"text in front":  "subject=CN=b" + block,
	} {
		_, err := Normalize([]byte(certificate("a") + damaged + certificate("c")))
		assert.ErrorIs(t, err, ErrDamaged, name)
	}
}

// Normalize never hides a block that Go would have decoded.
func FuzzNormalize(f *testing.F) {
	f.Add(strings.TrimSpace(certificate("a")) + "\ufeff" + certificate("b"))
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := Normalize([]byte(text)); err == nil {
			assert.GreaterOrEqual(t, strings.Count(blocksOf(got), "-----BEGIN"), strings.Count(blocksOf([]byte(text)), "-----BEGIN"))
		}
	})
}
