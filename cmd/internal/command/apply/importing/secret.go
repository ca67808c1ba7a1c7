package importing

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/internal/lazy"
	"github.com/cpctl/cpctl/internal/secrethash"
)

// variable matches the names of variables: of shells, Keycloak, keycloak-config-cli, Dex, Authelia and deploy tools.
var variable = lazy.Regexp(strings.ReplaceAll(`^(?:\$\{(?:env[.:])?NAME(?::[^}]*)?\}|\$\(env:NAME(?::[^)]*)?\)`+
	`|\$([A-Z_][A-Z0-9_]*)|##NAME##|@@NAME@@|__NAME__|\{\{-? *(?:must|get)?[eE]nv "NAME" *-?\}\})$`, "NAME", `([A-Za-z_]\w*)`))

// template matches a text with a part that a program fills in.
var template = lazy.Regexp(`\{\{.*\}\}|[$#]\{.*\}|\$\(.*\)|\(\(\S+\)\)|##\w+##|@@\w+@@|^![\w/]+ `)

// hidden matches what else stands in the place of a secret: stars, hints for people, references and ciphertexts.
var hidden = lazy.Regexp(`(?s)^(?:\*+|(?i:[\[(]?redacted[\])]?|.*placeholder.*)|<.*>|\$[A-Za-z_][\w.-]*|%\w+%|\{".*` +
	`|[\w+]+://.*|vault:.*|ENC[\[(].*|\$ANSIBLE_VAULT.*|\$base64\$.*)$`)

// takeSecret takes the secret of a client, or its hash. What stands for a secret never is one.
func (o *Object) takeSecret(n *Note, secret string) {
	secret = strings.TrimPrefix(strings.TrimPrefix(secret, "$plaintext$"), "{noop}") // of Authelia and Spring
	names := variable().FindStringSubmatch(secret)
	switch _, _, err := secrethash.Read(secret); {
	case o.Secret != "" || o.SecretEnv != "":
		n.become(LeftOut, "this further secret was good, too; applications that use it need the first one")
	case names != nil:
		o.SecretEnv = strings.Join(names[1:], "") // all but one are empty
	case template().MatchString(secret) || hidden().MatchString(secret):
		n.become(LeftOut, "the export has something else in its place")
	case err != nil:
		n.become(LeftOut, "the hash of the secret %v", err)
	default:
		o.Secret = secret
	}
}

// takeEndOfSecret takes the time at which a secret ends: seconds since 1970, or a time of RFC 3339, which .NET writes
// without the zone of UTC. A secret does not come along if it has ended, or if that cannot be told.
func takeEndOfSecret(o *Object, n *Note, value any) {
	seconds, _ := strconv.ParseInt(numberOf(value), 10, 64)
	zoned, _ := time.Parse(time.RFC3339, textOf(value))
	utc, _ := time.Parse(time.RFC3339, textOf(value)+"Z")
	switch end := time.Unix(max(seconds, zoned.Unix(), utc.Unix()), 0).UTC(); {
	case !isOn(value):
	case end.After(o.now):
		n.become(Changed, decide+"the secret was to end on %s; here it is good until it is replaced", end.Format(time.DateOnly))
	default:
		n.become(LeftOut, "a secret is no longer good: it ended %s", textOf(value))
		o.Secret, o.SecretEnv = "", ""
	}
}

// takeKeys takes public keys. Exports have a set as it is, also as text or as a list of its keys; or keys and
// certificates in PEM, or the base64 of that.
func (o *Object) takeKeys(n *Note, value any) {
	if text, isText := value.(string); isText && json.Unmarshal([]byte(text), &value) != nil {
		value = map[string]any{"key": text, "kid": o.of("attributes.jwt.credential.kid")} // of Keycloak
	}

	keys := []any{}
	for _, key := range append(objects(value), objects([]any{value})...) {
		switch set, isSet := key["keys"].([]any); {
		case isSet:
			keys = append(keys, set...)
		case key["kty"] != nil: // a JWK, of which Terraform has the members of all kinds
			maps.DeleteFunc(key, func(_ string, v any) bool { return textOf(v) == "" })
			keys = append(keys, key)
		default:
			public, kid := readPublicKey(cmp.Or(textOf(key["key"]), textOf(key["pem"])))
			jwk := jose.JSONWebKey{Key: public, KeyID: cmp.Or(textOf(key["key_id"]), textOf(key["kid"]), kid),
				Use: cmp.Or(textOf(key["use"]), "sig"), Algorithm: cmp.Or(textOf(key["algorithm"]), textOf(key["alg"]))}
			if _, err := jwk.MarshalJSON(); err != nil { // also of a kind that no JWK has
				n.become(LeftOut, "the export has no public key that can be read; put it into jwks")
				return
			}
			keys = append(keys, jwk)
		}
		o.members["jwks"] = map[string]any{"keys": keys}
	}
}

// readPublicKey reads a public key or a certificate. Its kid is that of Keycloak.
func readPublicKey(text string) (key any, kid string) {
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
