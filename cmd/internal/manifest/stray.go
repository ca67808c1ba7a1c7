package manifest

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/cpctl/cpctl/internal/base/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

// After some typos, a file is still valid YAML, but a secret has become part of a key or of another
// field's value. The functions in this file remove it from the parsed tree, so that no later message
// can quote it.

var (
	// lowercaseName matches the usual names of fields and settings.
	lowercaseName = lazy.Regexp(`^[a-z][a-z0-9_./-]*$`)

	// oneWordField matches the fields whose values cannot contain a space, and are quoted in errors.
	oneWordField = lazy.Regexp(`^(?:kind|tenant|slug|client_id|state|scopes|grant_types|application_type|token_endpoint_auth_method|\w+_(?:ttl|alg|enc))$`)
)

// hideStrayLines cuts the invalid values in a document that have swallowed the next line. YAML appends
// an indented line without a key to the value above it.
func hideStrayLines(doc *yaml.Node, text []byte) {
	var lines [][]byte
	isBlockMap := doc.Kind == yaml.MappingNode && doc.Style&yaml.FlowStyle == 0
	for i := 0; isBlockMap && i < len(doc.Content); i += 2 {
		values := doc.Content[i+1 : i+2]
		if list := values[0]; list.Kind == yaml.SequenceNode && list.Style == 0 {
			values = list.Content
		}
		for _, n := range values {
			word, _, hasSpace := strings.Cut(n.Value, " ")
			if !hasSpace || n.Style != 0 || !oneWordField().MatchString(doc.Content[i].Value) {
				continue
			}
			if lines == nil {
				lines = bytes.Split(text, []byte("\n"))
			}
			if n.Line <= len(lines) && !bytes.Contains(lines[n.Line-1], []byte(n.Value)) {
				n.Value = word + " " + hidden
			}
		}
	}
}

// hideStrayKeys renames the keys below n that may be secrets. In YAML, {client_secret:VALUE} is one key
// without a value, and messages, lint findings and the audit log all name unknown keys.
//
// A key without a value can also be valid, and remove a field or setting. It is renamed only where it is
// invalid, or follows the name of a secret.
func hideStrayKeys(n *yaml.Node, topLevel bool) {
	if n.Kind != yaml.MappingNode {
		for _, item := range n.Content {
			hideStrayKeys(item, topLevel)
		}
		return
	}

	afterSecret := false
	for i := 0; i < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		name := key.Value
		mayLackColon := n.Style&yaml.FlowStyle != 0 || key.Column > n.Column // the latter follows "? "
		if mayLackColon && isEmptyNode(value) && knownName(name) != name {
			isOdd := !lowercaseName().MatchString(name)
			isInvalid := topLevel && (isOdd || afterSecret)
			if isInvalid || (afterSecret && isOdd) || mentionsSecret(name) {
				key.Value = fmt.Sprintf("%s%s (field %d)", knownName(name), hidden, i/2+1)
			}
		}
		afterSecret = key.Value != name || (store.SecretKey(name) && value.Kind == yaml.ScalarNode)
		if !slices.Contains(freeNames, name) {
			hideStrayKeys(value, false)
		}
	}
}
