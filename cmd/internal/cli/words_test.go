package cli

import (
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// compareWithParser checks that scanWords finds the same values and arguments as pflag. It returns false if pflag
// rejects the words, in which case scanWords only must not panic.
func compareWithParser(t *testing.T, words []string) bool {
	t.Helper()
	cmd := &cobra.Command{Use: "cpctl"}
	set := cmd.Flags()
	set.SetOutput(io.Discard)
	set.StringP("tenant", "t", "", "")
	set.StringArray("scope", nil, "")
	set.BoolP("quiet", "q", false, "")
	set.CountP("verbose", "v", "")
	flags, positions := scanWords(cmd, words)

	// Switches are left out, because scanWords reports only the last flag of a word such as -qv.
	var values, wantValues, arguments []string
	err := set.ParseAll(words, func(f *pflag.Flag, value string) error {
		if f.NoOptDefVal == "" {
			wantValues = append(wantValues, f.Name+"="+value)
		}
		return nil
	})
	if err != nil {
		return false
	}

	for _, typed := range flags {
		if typed.Flag.NoOptDefVal == "" {
			values = append(values, typed.Flag.Name+"="+typed.Value)
		}
		if typed.Next >= set.NArg() {
			t.Fatalf("scanWords(%q): argument %d follows --%s, but there are only %d", words, typed.Next, typed.Flag.Name, set.NArg())
		}
		if typed.Next >= 0 && typed.Separate && words[positions[typed.Next]-1] != typed.Value {
			t.Fatalf("scanWords(%q): argument %d does not follow the value %q", words, typed.Next, typed.Value)
		}
	}
	for _, i := range positions {
		arguments = append(arguments, words[i])
	}
	if !slices.Equal(values, wantValues) || !slices.Equal(arguments, set.Args()) {
		t.Fatalf("scanWords(%q) = %q, %q; want %q, %q", words, values, arguments, wantValues, set.Args())
	}
	return true
}

func TestScanWordsAgreesWithPflag(t *testing.T) {
	starts := []string{"", "web", "-", "--", "--tenant", "--scope", "--quiet", "--verbose", "-t", "-q", "-qv", "-qt"}
	endings := []string{"", "", "", "", "", "=", "=1", "=--quiet", "q", "t"}
	random := rand.New(rand.NewPCG(1, 2))
	const lines = 5000
	compared := 0
	for range lines {
		words := make([]string, 1+random.IntN(6))
		for i := range words {
			words[i] = starts[random.IntN(len(starts))] + endings[random.IntN(len(endings))]
		}
		if compareWithParser(t, words) {
			compared++
		}
	}
	if compared < lines/4 {
		t.Errorf("pflag accepted only %d of %d command lines", compared, lines)
	}
}

func FuzzScanWords(f *testing.F) {
	for _, seed := range []string{"web --scope a b", "-qt --quiet -- -t a", "-t= a", "-q=false - -tacme", "--scope", "-\xff"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, line string) {
		if strings.Contains(line, "test.") {
			t.Skip("pflag ignores the flags of go test, such as -test.v")
		}
		compareWithParser(t, strings.Split(line, " "))
	})
}
