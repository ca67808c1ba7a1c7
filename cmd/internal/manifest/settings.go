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
	"github.com/cpctl/cpctl/internal/jsontree"
	"github.com/cpctl/cpctl/pkg/store"
)

// secretFileMember names, in settings, the file of a secret that the cluster is to seal:
// {"secret_file": PATH}.
const secretFileMember = "secret_file"

// replaceSecretFiles replaces every {"secret_file": PATH} in a JSON value.
func replaceSecretFiles(value json.RawMessage, replacement func(path string) (json.RawMessage, error)) (json.RawMessage, error) {
	return replaceToDepth(value, jsontree.MaxDepth, replacement)
}

// replaceToDepth implements replaceSecretFiles. Each level parses its text again, so it
// stops at the depth from which the server rejects the document anyway.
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
			return nil, fmt.Errorf("%s must be the path of a file", secretFileMember)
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

// secretFiles makes the relative paths of files with secrets count from the directory of the manifest.
func (s *source) secretFiles(settings json.RawMessage) (json.RawMessage, error) {
	return replaceSecretFiles(settings, func(path string) (json.RawMessage, error) {
		if s.inline {
			return nil, errors.New("names a file, which a request cannot; give the secret itself: {sealed: SECRET}")
		}
		if !filepath.IsAbs(path) {
			path = filepath.Join(s.dir, path)
		}
		return output.Object([]output.Member{output.TextMember(secretFileMember, path)}), nil
	})
}

// ReadSettingSecrets returns a document with the secrets of the files that its settings
// name, as the leader takes them.
func ReadSettingSecrets(e *cli.Env, doc json.RawMessage) (json.RawMessage, error) {
	return inSettings(doc, func(settings json.RawMessage) (json.RawMessage, error) { return ReadSettingSecret(e, settings) })
}

// WithoutSettingSecrets returns a document in which every secret that its settings name counts as
// the one that the cluster has: a difference can be shown without the secrets.
func WithoutSettingSecrets(doc json.RawMessage) (json.RawMessage, error) {
	return inSettings(doc, func(settings json.RawMessage) (json.RawMessage, error) {
		return replaceSecretFiles(settings, func(string) (json.RawMessage, error) { return sealed(""), nil })
	})
}

// inSettings replaces the settings of a document that names files of secrets.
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

// ReadSettingSecret does what ReadSettingSecrets does for a value below settings.
func ReadSettingSecret(e *cli.Env, value json.RawMessage) (json.RawMessage, error) {
	size := 0
	return replaceSecretFiles(value, func(path string) (json.RawMessage, error) {
		secret, err := readSettingSecret(e, path)
		if err != nil {
			return nil, err
		}
		size += len(secret)
		if size > store.MaxDocument {
			return nil, cli.Usagef("the %s files of one document are larger than %d KiB together", secretFileMember, store.MaxDocument>>10)
		}
		return sealed(secret), nil
	})
}

// sealed is how the leader is sent a secret that it is to seal.
func sealed(secret string) json.RawMessage {
	return output.Object([]output.Member{output.TextMember("sealed", secret)})
}

// readSettingSecret reads a secret, which may have several lines. The line break at its end
// does not belong to it.
func readSettingSecret(e *cli.Env, path string) (string, error) {
	if path == "-" {
		path = "./-" // stdin may be the manifest
	}
	b, err := e.ReadText(path, store.MaxSettingSecret)
	if err != nil {
		return "", err
	}
	secret := strings.TrimSuffix(strings.TrimSuffix(string(b), "\n"), "\r")
	if secret == "" {
		return "", cli.Usagef("%s is empty, and is to have a secret", path)
	}
	return secret, nil
}
