package cli

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"
)

// guesses has hints for commands that newcomers expect and that do not exist. A synonym for one
// command belongs in that command's SuggestFor field. That field cannot express these cases, which
// need an explanation, depend on two words, or lead to a command that is not built for this run.
//
// typed is a regular expression for the words after "cpctl", and $1 in a hint is its first group.
// The first match wins.
var guesses = []struct{ typed, hint string }{
	{`((cluster|nodes?) )?(init|setup|bootstrap)|cluster (create|start)`, `"cpctl node" creates a cluster when it first starts; to try one out, run: cpctl demo`},
	{`join|(cluster|nodes?|members?) (add|create|join)`, `a new node joins with "cpctl node --join"; see: cpctl node --help`},
	{`nodes? (start|run)`, `"cpctl node" starts the node; see: cpctl node --help`},
	{`(cluster|nodes?|members?) (list|ls|get)`, `did you mean "cpctl cluster members"?`},
	{`(cluster|nodes?|members?) (status|info|show|describe)`, `did you mean "cpctl cluster status"?`},
	{`(nodes?|members?) (remove|rm|delete)`, `did you mean "cpctl cluster remove"?`},
	{`mirrors? (list|ls|get|status)`, `did you mean "cpctl cluster mirrors"?`},
	{`mirrors? (add|create|start|run)`, `"cpctl mirror" starts a mirror, with a token from: cpctl token create --role mirror`},
	{`keys? (add|create|generate|new)`, `"cpctl key rotate" generates keys, including a tenant's first ones`},
	{`keys? (remove|rm|delete)`, `keys cannot be deleted; "cpctl key revoke" revokes one permanently, which invalidates its tokens`},
	{`(client )?secrets? (add|create|generate|new|reset|rotate)|client rotate-secret`, `did you mean "cpctl client secret rotate"?`},
	{`secrets? (list|ls|get)|client secrets? (get|show)`, `a secret is shown only once; to list secrets without their values: cpctl client secret list`},
	{`backups? (list|ls|get)`, `did you mean "cpctl snapshot list"?`},
	{`(backups?|cluster) restore`, `did you mean "cpctl restore"?`},
	{`cluster backup|snapshots? (create|new|take)`, `did you mean "cpctl snapshot save"?`},
	{`snapshots? (status|info)`, `did you mean "cpctl snapshot inspect"?`},
	{`(tenant|client|scope|token|trust) (add|new)`, `did you mean "cpctl $1 create"?`},
	{`(tenant|client|scope) set`, `did you mean "cpctl $1 update"?`},
	{`(tenant|client) suspend`, `did you mean "cpctl $1 disable"?`},
	{`(tenant|client) resume`, `did you mean "cpctl $1 enable"?`},
	{`trust (update|edit)`, `to change a trust, delete it and create it again`},
	{`context (add|create|new)`, `"cpctl login" creates a context`},
	{`certs? (add|create|issue|renew)`, `"cpctl login" obtains a certificate, and later commands renew it`},
	{`users?( \S+)?`, `users stay in your SSO; to let them log in to applications, see: cpctl explain tenant.login` +
		"\nto give a person access to the cluster, see: cpctl token create --help"},
	{`providers?( \S+)?`, `the provider is a separate program; see: cpctl-provider --help`},
	{`roles?( \S+)?`, `see: cpctl help roles`},
	{`exit(-codes?)?`, `see: cpctl help exit-codes`},
	{`flags|env(ironment)?`, `see: cpctl help flags`},
}

// hintForGuess returns the hint for words that follow cmd on the command line, or "" if there is none.
func hintForGuess(cmd *cobra.Command, words string) string {
	typed := strings.Join(append(strings.Fields(cmd.CommandPath())[1:], words), " ")
	for _, g := range guesses {
		if re := regexp.MustCompile("^(?:" + g.typed + ")$"); re.MatchString(typed) {
			return re.ReplaceAllString(typed, g.hint)
		}
	}
	return ""
}
