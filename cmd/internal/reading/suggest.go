package reading

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/errtext"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/state/fields"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Suggest adds a hint to a "not found" error, with the most similar name and the list command.
// Either the object or its tenant may be missing.
func Suggest(ctx context.Context, c Source, ref store.Ref, err error) error {
	err = fields.SuggestNames(ref.Kind, err)
	var typed *store.Error
	if !errors.As(err, &typed) || typed.Code != store.CodeNotFound || typed.Hint != "" {
		return err
	}

	if errtext.IsTenantNotFound(typed.Message, ref.Tenant) {
		ref = store.Ref{Kind: kinds.Tenant, Name: ref.Tenant}
	}

	see, in := fmt.Sprintf("see: cpctl %s list", store.ShellWord(ref.Kind)), ""
	switch ref.Kind {
	case kinds.Tenant:
	case kinds.Client, kinds.Scope:
		see, in = see+" -t "+store.ShellWord(ref.Tenant), ref.Tenant
	default: // no suggestions for keys, because nobody types a key ID by hand
		return err
	}

	names, lerr := cli.FindNames(ctx, c, cluster.ListRequest{Kind: ref.Kind, Tenant: in, SimilarTo: ref.Name})
	if lerr != nil {
		return typed.WithHint("%s", see)
	}
	// The name itself may be in the list if the object was created a moment ago.
	if near := store.Suggest(ref.Name, names); near != "" && near != ref.Name {
		return typed.WithHint("did you mean %q? %s", near, see)
	}

	return typed.WithHint("%s", see)
}

// shortID is the minimum length of an ID prefix.
const shortID = 4

// FullID expands a unique ID prefix. If no ID matches, it returns typed unchanged, so that the
// server reports the error.
func FullID(typed string, ids []string) (string, error) {
	fit := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !strings.HasPrefix(id, typed) })
	switch {
	case len(fit) == 0 || slices.Contains(fit, typed):
		return typed, nil
	case len(typed) < shortID:
		return "", cli.Usagef("ID prefix %q is too short", typed).WithHint("use at least %d characters", shortID)
	case len(fit) > 1:
		return "", cli.Usagef("%d IDs start with %q", len(fit), typed).WithHint("%s", strings.Join(fit, "\n"))
	}
	return fit[0], nil
}
