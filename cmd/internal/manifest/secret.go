package manifest

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/base/secrethash"
)

// secretMember is the name of the client field that specifies the source of the secret.
const secretMember = "client_secret"

// MaxSecretFile is the maximum size of a secret file, in bytes.
const MaxSecretFile = 4 << 10

// Secret is the source of a client secret: a file, an environment variable, or hashes exported from
// another cluster.
type Secret struct {
	File   string   `json:",omitempty"`
	Env    string   `json:",omitempty"`
	Hashes []string `json:",omitempty"` // the first hash is that of the active secret

	written []byte // the original field value, as JSON
	text    string // the plaintext secret, only in HTTP requests
}

// String describes the source. It never returns the secret.
func (s *Secret) String() string {
	switch {
	case s.File != "":
		return "file " + s.File
	case s.Hashes != nil:
		return "hashes"
	case s.text != "":
		return "client_secret"
	}
	return "environment variable " + s.Env
}

var variableForm = lazy.Regexp(`^[A-Za-z_][A-Za-z0-9_]*$`)

// generatedForm matches a secret that cpctl has generated.
var generatedForm = lazy.Regexp(`cps_[\w-]{43}`)

// IsMisplacedSecret reports whether the name of a variable or file is really a generated secret, as after a
// shell has expanded {env: $NAME}. Such a name must not be printed or saved in a plan.
func IsMisplacedSecret(name string) bool {
	name = filepath.Base(strings.TrimSpace(name))
	return generatedForm().FindString(name) == name
}

// parseSecret parses the client_secret field. A relative path is resolved against dir. Errors never
// include the value.
func parseSecret(value []byte, dir string) (*Secret, error) {
	const form = "{file: PATH} or {env: NAME}"
	if value[0] != '{' {
		return nil, errors.New("must not appear in a manifest; put it in a file or an environment variable, and write " + form)
	}

	members, err := output.Members(value)
	if err != nil || len(members) != 1 {
		return nil, errors.New("must be " + form)
	}

	if members[0].Name == "hashes" {
		var hashes []string
		if json.Unmarshal(members[0].Value, &hashes) != nil || len(hashes) == 0 || len(hashes) > 2 {
			return nil, errors.New("must have one or two hashes, as written by export --secret-hashes")
		}
		return &Secret{Hashes: hashes, written: value}, nil
	}

	text, isText := output.Text(members[0].Value)
	switch {
	case !isText || text == "":
	case IsMisplacedSecret(text):
		return nil, errors.New("must have a name, not the secret itself; write " + form + ", without a $")
	case members[0].Name == "file":
		if !filepath.IsAbs(text) {
			text = dir + string(filepath.Separator) + text // "-" is a file name here, not stdin
		}
		return &Secret{File: filepath.Clean(text), written: value}, nil
	case members[0].Name == "env" && variableForm().MatchString(text):
		return &Secret{Env: text, written: value}, nil
	}
	return nil, errors.New("must be " + form)
}

// secret parses the client_secret field. In an HTTP request, it holds the plaintext or hashes.
func (s *source) secret(value []byte) (*Secret, error) {
	if !s.inline {
		return parseSecret(value, s.dir)
	}
	if text, isText := output.Text(value); isText && text != "" {
		return &Secret{text: text}, nil
	}
	secret, err := parseSecret(value, "")
	if err != nil || secret.Hashes == nil {
		return nil, errors.New("must be the secret itself, or {hashes: [HASH]}; a request cannot refer to a file")
	}
	return secret, nil
}

// Read returns the plaintext secret. It rejects hashes.
func (s *Secret) Read(e *cli.Env) (string, error) {
	text, hashes, err := s.ReadAny(e)
	if err == nil && hashes != nil {
		return "", cli.Usagef("%s: only apply accepts a secret hash", s).WithHint("import the client with: cpctl apply -f")
	}
	return text, err
}

// ReadAny returns either the plaintext secret or its hashes.
func (s *Secret) ReadAny(e *cli.Env) (secret string, hashes []string, err error) {
	if s.Hashes != nil {
		return "", s.Hashes, nil
	}

	text, err := s.readText(e)
	if err != nil {
		return "", nil, err
	}
	secret, err = oneLine(text)
	if err != nil {
		return "", nil, fmt.Errorf("%s: %w", s, err)
	}
	hash, isHash, err := secrethash.Read(secret)
	if err != nil {
		return "", nil, cli.Usagef("%s: the secret hash %v", s, err)
	}
	if isHash {
		return "", []string{hash}, nil
	}
	if s.text == "" {
		NoteSpace(e, s.String(), secret)
	}
	return secret, nil, nil
}

// readText returns the content of the file or environment variable.
func (s *Secret) readText(e *cli.Env) (string, error) {
	if s.text != "" {
		return s.text, nil
	}
	if s.Env != "" {
		value := ""
		if e.Getenv != nil {
			value = e.Getenv(s.Env)
		}
		if value == "" {
			return "", cli.Usagef("environment variable %s is empty or not set; it must contain the client secret", s.Env)
		}
		return value, nil
	}

	path := s.File
	if path == "-" {
		path = "./-"
	}
	b, err := e.ReadText(path, MaxSecretFile)
	if err != nil && isLocked(path) {
		return gitCryptHeader, nil // a preview goes on with a warning, and a change is refused
	}
	if err != nil {
		return "", err
	}
	return string(b), nil
}

// OneSecret extracts a single-line secret from text. It rejects text that looks like a hash, because
// anyone who has seen the hash could then authenticate with it. The parameter optional is used in the
// error's hint: it names the argument that the user can omit to have a secret generated.
func OneSecret(text, optional string) (string, error) {
	secret, err := oneLine(text)
	if err != nil {
		return "", err
	}
	if _, isHash, _ := secrethash.Read(secret); isHash || hashForm().MatchString(secret) {
		return "", cli.Usagef("expected a secret, but got a hash").
			WithHint("to import a client with its hash, use apply (client_secret: {file: PATH});\nto generate a new secret, omit %s", optional)
	}
	return secret, nil
}

// minStrongSecret is the length in bytes below which a secret is considered guessable.
const minStrongSecret = 16

// NoteShort warns about a guessable secret. Such secrets are accepted because an application may
// already use them.
func NoteShort(e *cli.Env, client, secret string) {
	if len(secret) < minStrongSecret && Suspect(secret, "") == nil { // a suspect secret has its own warning
		cli.Warn(e, cli.UnlessQuiet, "%s: a secret of %d bytes is easy to guess; rotate it, and deploy the new one within 24 hours: cpctl client secret rotate", client, len(secret))
	}
}

// NoteSpace warns if a secret starts or ends with a space or a tab, which is usually an accident.
// The secret is not trimmed, because an application may already use it as it is.
func NoteSpace(e *cli.Env, source, secret string) {
	if strings.Trim(secret, " \t") != secret {
		cli.Warn(e, cli.UnlessQuiet, "%s: the secret starts or ends with a space or tab, which counts as part of it", source)
	}
}

// oneLine trims trailing newlines from a secret or hash and checks that exactly one line remains.
func oneLine(text string) (string, error) {
	secret := strings.TrimRight(text, "\r\n")
	if secret == "" {
		return "", cli.Usagef("the secret is empty")
	}
	if strings.ContainsAny(secret, "\r\n") {
		return "", cli.Usagef("the secret has more than one line").WithHint("the file must contain only the secret")
	}
	return secret, nil
}

// hashForm matches common password hash formats: $name$..., name$... (cpctl, Django) and {NAME}...
// (LDAP).
var hashForm = lazy.Regexp(`^(?:\$([a-z0-9-]+)\$.+\$.+|((?:pbkdf2|argon2|bcrypt|scrypt|sha)[a-z0-9_]*)\$.+\$.+|\{([A-Z0-9_-]+)\}.+)$`)
