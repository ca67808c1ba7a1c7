package apply

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/files/savefile"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// readSecrets reads the secrets that the manifests refer to. The error lists every secret that
// cannot be read.
func (m *manifests) readSecrets(e *cli.Env) error {
	if m.secretsRead {
		return m.secretsErr
	}
	var refusals []manifest.Refusal
	for i := range m.wanted {
		w := &m.wanted[i]
		name := w.Ref().String()
		from := m.secrets[name]
		if from == nil {
			continue
		}

		secret, hashes, err := from.ReadAny(e)
		if err != nil {
			refusals = append(refusals, manifest.Refusal{Object: name, Document: m.documents[name], Err: err})
			continue
		}
		if hashes != nil {
			w.SecretHashes = hashes
			continue
		}
		manifest.NoteShort(e, name, secret)
		w.Secret = &secret
	}
	m.secretsRead, m.secretsErr = true, manifest.LocateAll(refusals)
	return m.secretsErr
}

// announceSecrets sets SecretFollows on clients whose secret is omitted from this dry run but will
// be sent with the real apply.
func (m *manifests) announceSecrets(wanted []plan.Wanted) {
	for i := range wanted {
		w := &wanted[i]
		if w.Kind == kinds.Client && !w.NamesSecret() {
			w.SecretFollows = m.willGenerate || m.secrets[w.Ref().String()] != nil
		}
	}
}

// generateSecrets generates a secret for each client that needs one and has no secret source in its
// manifest. All secrets are synced to disk before any of them is sent. An existing secret file,
// such as one left by an interrupted run, is reused with a warning.
func (m *manifests) generateSecrets(e *cli.Env, dir string, objects []plan.Object) error {
	need := map[string]bool{}
	first := ""
	for i := range objects {
		if objects[i].NeedsSecret {
			need[objects[i].Name] = true
			first = cmp.Or(first, objects[i].Name)
		}
	}
	if len(need) == 0 {
		return nil
	}
	if dir == "" {
		return cli.Usagef("no secret was provided for %s, starting with %s", output.Plural(len(need), "client"), first).
			WithHint("refer to each secret in its manifest (client_secret: {file: PATH}),\nor generate new ones with --secrets-out DIR")
	}

	// Read all existing files first, so that none is written if one of them stops the command.
	var reused []string
	var lacking []*plan.Wanted
	for i := range m.wanted {
		w := &m.wanted[i]
		if !need[w.Ref().String()] {
			continue
		}
		secret, err := loadSecret(e, secretPath(dir, w))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			lacking = append(lacking, w)
		case err != nil:
			return err
		default:
			w.Secret, reused = &secret, append(reused, secretPath(dir, w))
		}
	}
	if len(reused) > 0 {
		err := cli.WarnOrStop(e, cli.StopUnlessPreview, cli.EvenIfQuiet,
			"reusing %s, starting with %s; rotate any that belonged to another cluster or an earlier client, and use a separate directory for each cluster",
			output.Plural(len(reused), "existing secret"), reused[0])
		if err != nil {
			return err
		}
	}

	for _, w := range lacking {
		secret, err := createSecret(e, secretPath(dir, w))
		if err != nil {
			return err
		}
		w.Secret = &secret
	}
	return nil
}

// secretPath returns the file for a client's secret in the directory of --secrets-out.
func secretPath(dir string, client *plan.Wanted) string {
	return filepath.Join(dir, client.Tenant, store.EscapeName(client.Name)+".secret")
}

// loadSecret returns the secret in a file, for a client that has none. A missing file is [fs.ErrNotExist].
func loadSecret(e *cli.Env, path string) (string, error) {
	b, err := cli.ReadExisting(path, manifest.MaxSecretFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", err
	case err != nil:
		return "", cli.Usagef("%s", cli.FileReason(path, err))
	case manifest.IsUnresolved(string(b)):
		return "", manifest.UnresolvedError(path)
	case manifest.MayBeUnresolved(string(b)):
		if err := manifest.WarnUnresolved(e, path, string(b), true); err != nil {
			return "", err
		}
	}
	return manifest.OneSecret(string(b), "the file "+path)
}

// createSecret generates a secret and saves it at path.
func createSecret(e *cli.Env, path string) (string, error) {
	raw := make([]byte, 32)
	rand.Read(raw) // crypto/rand never fails
	secret := pki.SecretPrefix + base64.RawURLEncoding.EncodeToString(raw)
	return secret, saveSecret(e, path, secret)
}

// saveSecret writes a secret to path, creating parent directories as needed.
func saveSecret(e *cli.Env, path, secret string) error {
	if err := cli.CheckOutput(path); err != nil { // check this before creating any directories
		return err
	}
	if err := makeDir(filepath.Dir(path)); err != nil {
		return cli.Usagef("%s", cli.FileReason(filepath.Dir(path), err))
	}
	if err := cli.SaveOutput(e, path, []byte(secret+"\n")); err != nil {
		return cli.Usagef("%s", cli.FileReason(path, err))
	}
	return nil
}

// makeDir creates a directory and any missing parents. It syncs each of them, so that a power
// failure cannot lose the secrets stored there.
func makeDir(path string) error {
	err := os.Mkdir(path, 0o700)
	if errors.Is(err, fs.ErrNotExist) {
		if err := makeDir(filepath.Dir(path)); err != nil {
			return err
		}
		err = os.Mkdir(path, 0o700)
	}
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return savefile.SyncDir(filepath.Dir(path))
}
