package recovery

import (
	"fmt"
	"time"

	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/pkg/applier"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// missingKey returns a directory that is undamaged except for its cluster key, or nil.
func missingKey(all []*recovery.Survivor) *recovery.Survivor {
	for _, s := range all {
		if s.Image != nil && s.Sealed != "" && s.Divergence == nil && s.Gone == "" && s.Begun == 0 {
			return s
		}
	}
	return nil
}

// keyHint returns the hint about restoring the cluster key.
func keyHint(s *recovery.Survivor) string {
	return fmt.Sprintf("%s is intact except for its cluster key: restore cluster.key from your copy or from another\nmember (all members have the same key), then run this command again", s.Dir)
}

// checkCA returns an error if the CA in s has expired, because a recovery needs it to issue a certificate.
func checkCA(s *recovery.Survivor, now time.Time) error {
	var found mutation.Found
	if s == nil || s.Begun != 0 || s.Image == nil || !s.Image.System(applier.ClusterPath, &found) {
		return nil
	}
	_, until, err := pki.AuthorityTerm([]byte(found.CA))
	if err != nil || now.Before(until) { // the recovery reports a damaged CA
		return nil
	}
	return store.Errorf(store.CodeInvalid, "cannot recover the cluster: its CA expired at %s", until.UTC().Format(time.RFC3339)).
		WithHint("check this machine's clock; if it is correct, rebuild the cluster: see docs/reference/recovery.md#after-the-ca-has-expired")
}

// startCommand returns the command that starts a node on the data directory s, with the addresses
// that the node had before.
func startCommand(s *recovery.Survivor) string {
	command := "cpctl node --data-dir " + store.ShellWord(s.Dir) + unlockFlag(s)
	if s.Listen != "" {
		command += " --listen " + store.ShellWord(s.Listen)
	}
	if s.Address != s.Listen {
		command += " --advertise " + store.ShellWord(s.Address)
	}
	return command
}

// nextCommands returns the commands to run after the plan.
func nextCommands(o *recovery.Outlook) (commands []string) {
	commands = []string{}
	switch {
	case o.Best.Begun != 0:
		return []string{"cpctl recover run --dir " + store.ShellWord(o.Best.Dir) + unlockFlag(o.Best)}
	case o.Later() != nil:
		return commands
	case restartSuffices(o), len(o.Answers) > 0 && !o.Forked && !o.Best.Ahead:
		for _, s := range o.All {
			if s.Starts() && !isRunning(o, s) {
				commands = append(commands, startCommand(s))
			}
		}
		return commands
	}

	command := "cpctl recover run" + dirFlags(o.All)
	switch {
	case o.Chosen != nil:
		command += " --node " + store.ShellWord(o.Chosen.Name)
	case len(o.Differ) > 0, o.Forked:
		command += " --node NAME" // only the operator can decide
	case o.Costs():
		command += " --node " + store.ShellWord(o.Best.Name)
	}

	return []string{command}
}
