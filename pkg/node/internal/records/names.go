package records

import "github.com/cpctl/cpctl/pkg/store"

// maxName is the maximum length of a common name according to X.520.
const maxName = 64

// CheckNodeName validates the name of a node.
func CheckNodeName(name string) error { return CheckName("node name", name) }

// CheckName checks that name consists of letters, digits and, after the first character, ".", "_"
// and "-". Such names are easy to type and need no escaping in messages. what describes the name
// in errors.
func CheckName(what, name string) error {
	for i, r := range name {
		alphanumeric := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || (r >= '0' && r <= '9')
		separator := i > 0 && (r == '.' || r == '_' || r == '-')
		if !alphanumeric && !separator {
			return store.Errorf(store.CodeInvalid, "invalid %s %q: must start with a letter or digit and contain only letters, digits and . _ -", what, name).WithHint("choose another with --name")
		}
	}

	if name == "" || len(name) > maxName {
		return store.Errorf(store.CodeInvalid, "%s must be 1 to %d characters long", what, maxName).WithHint("set it with --name")
	}
	return nil
}
