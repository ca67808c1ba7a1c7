package cli

import (
	"crypto/sha256"
	"encoding/pem"
	"strings"

	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/internal/files/config"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// TrustFlags are the flags with which "cpctl login" and "cpctl mirror" log in with a trust.
type TrustFlags struct {
	// Name is the name of the trust, or "" for a login with a cpctl token.
	Name string

	// Fingerprints identify the CAs that may authenticate the cluster. [TrustFlags.Parse] sets them.
	Fingerprints [][32]byte

	given []string
}

// Add defines the flags.
func (f *TrustFlags) Add(fs *pflag.FlagSet) {
	fs.StringVar(&f.Name, "trust", "", "log in with a JWT that the trust `NAME` accepts")
	fs.StringSliceVar(&f.given, "ca-fingerprint", nil, "require the cluster's CA to have `FINGERPRINT` (sha256:HEX); required with --trust; repeat it during a CA rotation")
}

// Parse validates the flags. If only one of the two is set, it adds the other to missing.
func (f *TrustFlags) Parse(missing *Missing) error {
	f.Name = strings.TrimPrefix(f.Name, "trust/")
	for _, text := range f.given {
		fingerprint, err := pki.ParseFingerprint(strings.TrimSpace(text))
		if err != nil {
			return err
		}
		f.Fingerprints = append(f.Fingerprints, fingerprint)
	}

	switch {
	case f.Name != "" && len(f.given) == 0:
		missing.Add("--ca-fingerprint is required with --trust", "the fingerprint keeps the JWT from going to the wrong server; an admin can look it up: cpctl trust get "+store.ShellWord(f.Name))
	case f.Name == "" && len(f.given) > 0:
		missing.Add("--trust is required with --ca-fingerprint", "pass --trust NAME; a cpctl token needs neither flag, because it contains the fingerprint")
	}
	return nil
}

// trustLoginCommand returns the command that repeats a login with a trust. c is the context that the
// login created, or nil if the credentials come from files.
func (e *Env) trustLoginCommand(servers, trust string, c *config.Context) string {
	words := []string{"cpctl login", store.ShellWord(servers), "--trust", store.ShellWord(trust)}
	for block, rest := pem.Decode(e.caller.CAPEM); block != nil; block, rest = pem.Decode(rest) {
		words = append(words, "--ca-fingerprint", pki.FormatFingerprint(sha256.Sum256(block.Bytes)))
	}
	if c == nil {
		return strings.Join(words, " ")
	}

	if file := config.ReadCached(e.ContextsPath(), c.Name).TokenFile; file != "" {
		words = append(words, "--token-file", store.ShellWord(file))
	}
	words = append(words, "--name", store.ShellWord(c.Name))
	if file := e.GivenFlag("config"); file.Source == FromFlag {
		words = append(words, "--config", store.ShellWord(file.Value))
	}
	return strings.Join(words, " ")
}
