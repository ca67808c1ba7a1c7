package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/pkg/store"
)

// secretFileMember is the key in {"secret_file": PATH}, a setting whose value is read from a file
// and encrypted by the cluster.
const secretFileMember = "secret_file"

// sealedMember is the key in {"sealed": SECRET}, which asks the leader to encrypt a setting.
const sealedMember = "sealed"

// replaceSecretFiles replaces every {"secret_file": PATH} in a JSON value.
func replaceSecretFiles(value json.RawMessage, replacement func(path string) (json.RawMessage, error)) (json.RawMessage, error) {
	return replaceToDepth(value, jsontree.MaxDepth, replacement)
}

// replaceToDepth implements replaceSecretFiles. Each nesting level parses its JSON again, so the
// recursion stops at the depth beyond which the server rejects the document anyway.
func replaceToDepth(value json.RawMessage, depth int, replacement func(path string) (json.RawMessage, error)) (json.RawMessage, error) {
	if depth == 0 || !bytes.Contains(value, []byte(secretFileMember)) || value[0] != '{' {
		return value, nil
	}
	members, err := output.Members(value)
	if err != nil {
		return nil, err
	}

	if members[0].Name == secretFileMember && len(members) == 1 {
		path, isText := output.Text(members[0].Value)
		if !isText || path == "" {
			return nil, fmt.Errorf("%s must be a file path", secretFileMember)
		}
		if IsMisplacedSecret(path) {
			return nil, cli.Usagef("%s must be a file path, not the secret itself", secretFileMember)
		}
		return replacement(path)
	}
	for i := range members {
		members[i].Value, err = replaceToDepth(members[i].Value, depth-1, replacement)
		if err != nil {
			return nil, err
		}
	}
	return output.Object(members), nil
}

// secretFiles resolves relative secret_file paths against the manifest's directory.
func (s *source) secretFiles(settings json.RawMessage) (json.RawMessage, error) {
	return replaceSecretFiles(settings, func(path string) (json.RawMessage, error) {
		if s.inline {
			return nil, errors.New("cannot refer to a file in a request; pass the secret itself: {sealed: SECRET}")
		}
		if !filepath.IsAbs(path) {
			path = filepath.Join(s.dir, path)
		}
		return output.Object([]output.Member{output.TextMember(secretFileMember, path)}), nil
	})
}

// ReadSettingSecrets replaces each secret_file reference in the document's settings with the file's
// content, in the form that the leader expects.
func ReadSettingSecrets(e *cli.Env, doc json.RawMessage) (json.RawMessage, error) {
	return inSettings(doc, func(settings json.RawMessage) (json.RawMessage, error) { return ReadSettingSecret(e, settings) })
}

// WithoutSettingSecrets replaces each secret_file reference with a marker that means "keep the
// stored secret", so that a diff can be computed without the files.
func WithoutSettingSecrets(doc json.RawMessage) (json.RawMessage, error) {
	return inSettings(doc, func(settings json.RawMessage) (json.RawMessage, error) {
		return replaceSecretFiles(settings, func(string) (json.RawMessage, error) { return sealed(""), nil })
	})
}

// inSettings applies replacement to the settings of doc if doc mentions secret_file.
func inSettings(doc json.RawMessage, replacement func(json.RawMessage) (json.RawMessage, error)) (json.RawMessage, error) {
	if !bytes.Contains(doc, []byte(secretFileMember)) {
		return doc, nil
	}
	members, err := output.Members(doc)
	if err != nil {
		return nil, err
	}
	settings, given := output.Lookup(members, "settings")
	if !given {
		return doc, nil
	}
	settings, err = replacement(settings)
	if err != nil {
		return nil, err
	}
	return output.Object(output.Put(members, "settings", settings)), nil
}

// ReadSettingSecret is like [ReadSettingSecrets] for a single value within settings.
func ReadSettingSecret(e *cli.Env, value json.RawMessage) (json.RawMessage, error) {
	size := 0
	return replaceSecretFiles(value, func(path string) (json.RawMessage, error) {
		secret, err := readSettingSecret(e, path)
		if err != nil {
			return nil, err
		}
		size += len(secret)
		if size > store.MaxDocument {
			return nil, cli.Usagef("the %s files of one document exceed %d KiB in total", secretFileMember, store.MaxDocument>>10)
		}
		return sealed(secret), nil
	})
}

// sealed wraps a secret in the form that asks the leader to encrypt it.
func sealed(secret string) json.RawMessage {
	return output.Object([]output.Member{output.TextMember(sealedMember, secret)})
}

// readSettingSecret reads a secret, which may have several lines, and removes the final newline.
func readSettingSecret(e *cli.Env, path string) (string, error) {
	if path == "-" {
		path = "./-" // read the file named "-", because stdin may hold the manifest
	}
	b, err := e.ReadText(path, store.MaxSettingSecret)
	if err != nil {
		return "", ExplainUnreadable(path, err)
	}
	secret := strings.TrimSuffix(strings.TrimSuffix(string(b), "\n"), "\r")
	if secret == "" {
		return "", cli.Usagef("%s is empty; it must contain a secret", path)
	}
	NoteSpace(e, "file "+path, secret)
	return secret, nil
}
