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
	"github.com/cpctl/cpctl/internal/savefile"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/plan"
	"github.com/cpctl/cpctl/pkg/store"
)

// readSecrets reads the secrets that the manifests refer to. The error names those that cannot be
// read.
func (m *manifests) readSecrets(e *cli.Env) error {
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
	return manifest.LocateAll(refusals)
}

// announceSecrets marks the clients that have no secret here, and will have one when the manifests
// are applied.
func (m *manifests) announceSecrets(wanted []plan.Wanted) {
	for i := range wanted {
		w := &wanted[i]
		if w.Kind == "client" && !w.NamesSecret() {
			w.SecretFollows = m.willMake || m.secrets[w.Ref().String()] != nil
		}
	}
}

// makeSecrets gives a secret to each client that needs one and whose manifest names none.
// Each is in its file, on the disk, before anything is sent. A file that is there already
// has the secret: of a run that was interrupted.
func (m *manifests) makeSecrets(dir string, objects []plan.Object) error {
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
		return cli.Usagef("%s without a secret, the first one %s", output.Plural(len(need), "client"), first).
			WithHint("name the source of each in its manifest (client_secret: {file: PATH}),\nor have new ones made: --secrets-out DIR")
	}

	for i := range m.wanted {
		w := &m.wanted[i]
		if !need[w.Ref().String()] {
			continue
		}
		secret, err := secretIn(filepath.Join(dir, w.Tenant, store.EscapeName(w.Name)+".secret"))
		if err != nil {
			return err
		}
		w.Secret = &secret
	}
	return nil
}

// secretIn returns the secret in a file, which gets a new one if it is not there.
func secretIn(path string) (string, error) {
	b, err := os.ReadFile(path)
	if err == nil {
		return manifest.OneSecret(string(b), "the file "+path)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", cli.Usagef("%s", cli.FileReason(path, err))
	}

	raw := make([]byte, 32)
	rand.Read(raw) // never fails
	secret := pki.SecretPrefix + base64.RawURLEncoding.EncodeToString(raw)
	return secret, saveSecret(path, secret)
}

// saveSecret writes a secret into a file of its own.
func saveSecret(path, secret string) error {
	if err := cli.CheckOutput(path); err != nil { // before directories are created
		return err
	}
	if err := makeDir(filepath.Dir(path)); err != nil {
		return cli.Usagef("%s", cli.FileReason(filepath.Dir(path), err))
	}
	if err := cli.SaveFile(path, []byte(secret+"\n")); err != nil {
		return cli.Usagef("%s", cli.FileReason(path, err))
	}
	return nil
}

// makeDir makes a directory and those above it that are missing. Each is on the disk when it
// returns, so that no secret in it is lost with the power.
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
