package convert

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/internal/base/secrethash"
)

// secretVariable matches a value that is exactly one variable, in the syntax of shells, Keycloak,
// keycloak-config-cli, Dex, Authelia or deployment tools. One of its groups captures the name.
var secretVariable = lazy.Regexp(strings.ReplaceAll(`^(?:\$\{(?:env[.:])?NAME(?::[^}]*)?\}|\$\(env:NAME(?::[^)]*)?\)`+
	`|\$([A-Z_][A-Z0-9_]*)|##NAME##|@@NAME@@|__NAME__|\{\{-? *(?:must|get)?[eE]nv "NAME" *-?\}\})$`, "NAME", `([A-Za-z_]\w*)`))

// placeholderDefault matches a placeholder that can have a default, such as ${app.secret:value}. The default
// may be the real secret, so the report prints only the two groups around it.
var placeholderDefault = lazy.Regexp(`(?s)^(\$[{(](?:env:)?[^:]*)(?::.*)?([})])$`)

// maskedSecret matches other stand-ins for a secret: asterisks, instructions, references and ciphertext.
var maskedSecret = lazy.Regexp(`(?s)^(?:\*+|(?i:[\[(]?redacted[\])]?|.*placeholder.*)|<.*>|\$[A-Za-z_][\w.-]*|%\w+%|_VALUE_NOT_SHOWN_|\{".*` +
	`|[\w+]+://.*|vault:.*|ENC[\[(].*|\$ANSIBLE_VAULT.*|\$base64\$.*)$`)

func (o *Object) hasSecret() bool { return o.Secret != "" || o.SecretEnv != "" }

// setSecret imports a client's secret or its hash. A stand-in never becomes the secret.
func (o *Object) setSecret(n *Note, secret string) {
	secret = strings.TrimPrefix(secret, "$plaintext$") // Authelia
	secret = strings.TrimPrefix(secret, "{noop}")      // Spring
	variable := secretVariable().FindStringSubmatch(secret)
	isNamed := secret != "" && namedPlaceholder().FindString(secret) == secret && !strings.HasPrefix(secret, "${vault.")
	switch _, _, err := secrethash.Read(secret); {
	case o.hasSecret():
		n.set(NotImported, rules.Breaking, "additional secrets are not imported; applications must use the first one")
	case variable != nil:
		o.SecretEnv = strings.Join(variable[1:], "") // only one group is not empty
	case isNamed && o.options.Placeholders:
		o.SecretEnv = variableName(secret)
	case isNamed:
		n.set(NotImported, rules.Breaking, "%s is a placeholder, not a secret; with --placeholders, it names an environment variable",
			placeholderDefault().ReplaceAllString(secret, "$1$2"))
	case template().MatchString(secret) || maskedSecret().MatchString(secret):
		n.set(NotImported, rules.Notice, "the value is a placeholder or is masked, so it is not used as the secret")
	case err != nil:
		n.set(NotImported, rules.Notice, "the hash of the secret %v", err)
	default:
		o.Secret = secret
	}
}

func convertSecretVariable(o *Object, n *Note, name any) {
	if hasPlaceholder(textOf(name)) {
		n.set(NotImported, rules.Breaking, "%v", literalRequired(textOf(name)))
		return
	}
	o.SecretEnv = textOf(name)
}

// convertSecretExpiry discards the client's secret if it has expired.
func convertSecretExpiry(o *Object, n *Note, expiry any) {
	field := n.Field
	*n = expiryNote(expiry, o.options.Now)
	n.Field = field
	if n.Outcome == NotImported {
		o.Secret, o.SecretEnv = "", ""
	}
}

// expiryNote describes what happens to a secret with the given expiry: a Unix time, or an RFC 3339 time
// with or without a zone (.NET omits it). An expiry that cannot be parsed counts as past.
func expiryNote(expiry any, now time.Time) Note {
	n := Note{Outcome: Imported}
	if !isOn(expiry) {
		return n
	}

	seconds, _ := strconv.ParseInt(numberOf(expiry), 10, 64)
	zoned, _ := time.Parse(time.RFC3339, textOf(expiry))
	utc, _ := time.Parse(time.RFC3339, textOf(expiry)+"Z")
	if end := time.Unix(max(seconds, zoned.Unix(), utc.Unix()), 0).UTC(); end.After(now) {
		n.set(Changed, rules.Decision, "the secret was due to expire on %s, but now stays valid until you rotate it", end.Format(time.DateOnly))
	} else {
		n.set(NotImported, rules.Notice, "a secret has expired (%s)", textOf(expiry))
	}
	return n
}

// setKeys imports public keys. The value is a JWKS, a JWK or a list of JWKs, possibly encoded as a
// string, or it has keys and certificates in PEM or base64.
func (o *Object) setKeys(n *Note, value any) {
	if isPlainPlaceholder(value) && !strings.Contains(textOf(value), `"kty"`) {
		n.set(NotImported, rules.Breaking, "%v", literalRequired(textOf(value)))
		return
	}
	if text, isText := value.(string); isText && json.Unmarshal([]byte(text), &value) != nil {
		value = map[string]any{"key": text, "kid": o.get("attributes.jwt.credential.kid")} // Keycloak
	}

	keys := []any{}
	for _, key := range append(objects(value), objects([]any{value})...) {
		switch set, isSet := key["keys"].([]any); {
		case isSet:
			inactive := func(key any) bool { return valueAt(key, "status") == "INACTIVE" } // Okta
			keys = append(keys, slices.DeleteFunc(slices.Clone(set), inactive)...)
		case key["kty"] != nil: // Terraform writes the fields of all key types, most of them empty
			maps.DeleteFunc(key, func(_ string, v any) bool { return textOf(v) == "" })
			keys = append(keys, key)
		default:
			public, kid := parsePublicKey(cmp.Or(textOf(key["key"]), textOf(key["pem"])))
			jwk := jose.JSONWebKey{
				Key:       public,
				KeyID:     cmp.Or(textOf(key["key_id"]), textOf(key["kid"]), kid),
				Use:       cmp.Or(textOf(key["use"]), "sig"),
				Algorithm: cmp.Or(textOf(key["algorithm"]), textOf(key["alg"])),
			}
			if _, err := jwk.MarshalJSON(); err != nil { // no key, or a type that JWK cannot represent
				n.set(NotImported, rules.Notice, "the source has no readable public key; add it to `jwks`")
				return
			}
			keys = append(keys, jwk)
		}
		o.target["jwks"] = map[string]any{"keys": keys}
	}
}

// parsePublicKey parses a public key or a certificate. It computes the kid as Keycloak does.
func parsePublicKey(text string) (key any, kid string) {
	der, _ := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(text), ""))
	if block, _ := pem.Decode([]byte(text)); block != nil {
		der = block.Bytes
	}
	if certificate, err := x509.ParseCertificate(der); err == nil {
		der = certificate.RawSubjectPublicKeyInfo
	}
	sum := sha256.Sum256(der)
	key, _ = x509.ParsePKIXPublicKey(der)
	return key, base64.RawURLEncoding.EncodeToString(sum[:])
}
