package prepare

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// AddClientHint adds a hint to the error for a rejected OAuth client. The hint lists the commands that
// create the missing scopes and relax the tenant's policy. The applier's errors contain no such
// hint.
func (r *PendingRequest) AddClientHint(img *store.Image, c *Completion, err error) error {
	var refusal *store.Error
	if !errors.As(err, &refusal) || refusal.Code != store.CodeInvalid || refusal.Hint != "" || c == nil || c.Command == nil {
		return err
	}

	for _, m := range c.Command.Mutations {
		if m.Kind != mutation.ClientCreate && m.Kind != mutation.ClientUpdate {
			continue
		}
		doc, decodeErr := store.DecodeDoc(m.Ref().Path(), m.Payload)
		client, ok := doc.(*store.Client)
		if decodeErr == nil && ok {
			return adviseClient(img, client, refusal)
		}
	}

	return err
}

// adviseClient adds a hint to refusal that lists the commands to run so that client c is accepted.
func adviseClient(img *store.Image, c *store.Client, refusal *store.Error) error {
	tenant := img.Get(store.TenantPath(c.Tenant))
	if tenant == nil || refusal.Hint != "" {
		return refusal
	}

	var hints []string
	var missing strings.Builder
	for _, s := range c.Scopes {
		several := strings.Contains(s, ",") // probably a list of scopes, which scope create would reject
		if !several && img.Get(store.ScopePath(c.Tenant, s)) == nil {
			missing.WriteString(" " + store.ShellWord(s))
		}
	}

	if missing.Len() > 0 {
		hints = append(hints, fmt.Sprintf("to create the missing scopes: cpctl scope create%s -t %s", missing.String(), store.ShellWord(c.Tenant)))
	}

	if changes := store.PolicyFor(c, tenant.Head.(*store.Tenant)); len(changes) > 0 {
		hints = append(hints, fmt.Sprintf("to allow this in the tenant's policy: cpctl tenant update %s %s", store.ShellWord(c.Tenant), strings.Join(changes, " ")))
	}
	if len(hints) == 0 {
		return refusal
	}
	return refusal.WithHint("%s", strings.Join(hints, "\n"))
}
