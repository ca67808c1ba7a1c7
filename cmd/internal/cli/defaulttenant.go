package cli

import (
	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli/console"
	"github.com/cpctl/cpctl/pkg/store"
)

// Some commands cover all tenants unless they have -t. Somebody who has set a default tenant may expect it to
// limit them too, and would then export, revert or grant access to every customer.

// AllTenantsFlag is the name of the flag with which a user asks for all tenants.
const AllTenantsFlag = "all-tenants"

// AddAllTenants adds -A to a command that calls [WarnOfDefaultTenant].
func AddAllTenants(cmd *cobra.Command) {
	cmd.Flags().BoolP(AllTenantsFlag, "A", false, "cover all tenants, even if CPCTL_TENANT or the context sets a default tenant")
}

// DefaultTenant returns the tenant that CPCTL_TENANT or the context sets, and names that source. The slug is
// empty if there is none.
func DefaultTenant(e *Env) (slug, source string) {
	if slug := tenantSlug(e.Variable(EnvVariable("tenant"))); slug != "" { // e.Flags lacks it for export, which has its own flag
		return slug, EnvVariable("tenant")
	}
	if c, _ := e.CurrentContext(); c != nil { // a command that needs the context reports the error
		return c.Tenant, ContextName(c.Name)
	}
	return "", ""
}

// WarnOfDefaultTenant stops a command that is about to reach beyond the default tenant without -t or -A.
//
// A login that is bound to a tenant cannot reach the others, so it is exempt. The login is known only after
// [Env.ClientOptions].
func WarnOfDefaultTenant(e *Env) error {
	if e.Flags.TenantGiven || console.IsSet(e.Command, AllTenantsFlag) || e.BoundTo() != "" {
		return nil
	}
	slug, source := DefaultTenant(e)
	if slug == "" {
		return nil
	}
	return WarnOrStop(e, StopAfterPreview, UnlessQuiet, "%s sets the default tenant %q, which does not limit %q\npass -t %s, or -A for all tenants",
		source, slug, CommandName(e.Command), store.ShellWord(slug))
}
