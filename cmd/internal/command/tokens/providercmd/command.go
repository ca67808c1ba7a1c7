// Package providercmd is the command line of cpctl-provider: its flags, signals, log, listeners and Redis
// client. Package ssoprovider has the provider itself.
package providercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/envvars"
	"github.com/cpctl/cpctl/cmd/internal/flaghelp"
	"github.com/cpctl/cpctl/cmd/internal/settings"
	"github.com/cpctl/cpctl/internal/base/ballast"
	"github.com/cpctl/cpctl/internal/base/buildinfo"
	"github.com/cpctl/cpctl/internal/base/credential"
	"github.com/cpctl/cpctl/internal/base/ctrlc"
	"github.com/cpctl/cpctl/internal/base/logbuffer"
	"github.com/cpctl/cpctl/internal/base/memorylimit"
)

// The exit codes mean the same as those of cpctl.
const (
	exitFailure     = 1
	exitUsage       = 2
	exitUnavailable = 10
	exitFindings    = 20
)

// exitError is an error with an exit code.
type exitError struct {
	error
	code int
}

// Main runs cpctl-provider and exits. If version is empty, the version comes from the build information.
func Main(version string) {
	memorylimit.Set()
	ballast.Allocate()
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) // a closed terminal or log pipe must not stop logins
	os.Exit(run(signalContext(), version, os.Args[1:], os.Stdout, logbuffer.ForJournal(os.Stderr)))
}

// signalContext returns a context that SIGINT or SIGTERM cancels. A second signal ends the process at once, unless
// it is another SIGTERM within a second of the first.
func signalContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	received := make(chan os.Signal, 1)
	signal.Notify(received, os.Interrupt, syscall.SIGTERM)
	go func() {
		if <-received == syscall.SIGTERM {
			ctrlc.IgnoreRepeatedTerm()
		}
		signal.Stop(received)
		cancel()
	}()
	return ctx
}

// run runs the program and returns its exit code.
func run(ctx context.Context, version string, args []string, stdout, stderr io.Writer) int {
	command := newCommand(version)
	command.SetArgs(args)
	command.SetOut(stdout)
	command.SetErr(stderr)
	err := command.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	fmt.Fprintln(stderr, "error:", credential.Hide(err.Error()))
	if exit, ok := errors.AsType[exitError](err); ok {
		return exit.code
	}
	fmt.Fprintln(stderr, "see: cpctl-provider --help")
	return exitUsage
}

func newCommand(version string) *cobra.Command {
	var c config
	command := &cobra.Command{
		Use:   "cpctl-provider",
		Short: "Issue tokens for the tenants of a cpctl mirror",
		Long: `Issue tokens for the tenants of a cpctl mirror.

Services get tokens with a secret, a key or the JWT of their platform. People
log in through an SSO that is listed in --upstreams, if their tenant's "login"
field allows them. The request's host and path select the tenant by its issuer.

One replica needs no proxy, and keeps its sessions in --state-dir. Without that
flag, a restart logs everybody out. Several replicas need --redis and the same
--secret-key-file. For Sentinel, list the sentinels in --redis:
redis://HOST1:26379?master_name=NAME&addr=HOST2:26379&addr=HOST3:26379

The provider logs to stderr, and prints one line to stdout when it is ready. It
keeps working for --max-age while the cluster is down, and reloads --upstreams,
the TLS files and --redis-password-file when they change. To trust a private CA,
set SSL_CERT_FILE.

Each flag except --check has a variable, such as CPCTL_PROVIDER_DATA_DIR for
--data-dir. Lists are separated by commas.

Exit codes: 0 success, 1 failure, 2 invalid flags or files, 10 --check cannot
read the mirror's files, 20 --check found problems.`,
		Example: `  cpctl-provider --listen 127.0.0.1:8080
  cpctl-provider --listen :443 --tls-cert-file tls.crt --tls-key-file tls.key --upstreams upstreams.yaml
  cpctl-provider --upstreams upstreams.yaml --check`,
		Version:       buildVersion(version),
		Args:          cobra.NoArgs,
		SilenceErrors: true, SilenceUsage: true, DisableAutoGenTag: true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		RunE: func(command *cobra.Command, _ []string) error {
			if err := c.readEnvironment(command.Flags()); err != nil {
				return err
			}
			if err := c.validate(); err != nil {
				return err
			}
			stopLogging := startLogging(command.ErrOrStderr(), c.logLevel, c.logFormat)
			defer stopLogging()
			c.logIgnoredVariables(slog.Default(), command.Flags())
			values := givenValues(command.Flags())
			settings.LogDoubts(slog.Default(), values)
			if err := envvars.CheckProviderTypos(settings.FlagNames(values)); err != nil {
				return err
			}
			return c.run(command.Context(), command.OutOrStdout())
		},
	}
	c.define(command.Flags())
	command.SetUsageFunc(printUsage)
	return command
}

// printUsage prints the part of the help that follows the description.
func printUsage(command *cobra.Command) error {
	command.Printf("Usage:\n  %s\n\nExamples:\n%s\n\nFlags:\n", command.UseLine(), command.Example)
	rows, longest := flaghelp.Rows(command.Flags())
	for _, row := range rows {
		command.Printf("%-*s   %s\n", longest, row.Name, row.Description)
	}
	command.Print(`
Learn more in the guide, and in provider.md next to it:
  /usr/share/doc/cpctl/docs/tokens/README.md (in the package)
  docs/tokens/README.md (in a clone of the repository)
`)
	return nil
}

// buildVersion returns the text for --version, with the commit unless the version identifies it.
func buildVersion(linked string) string {
	info := buildinfo.Read(linked)
	if info.Untagged && info.Commit != "" {
		return info.Version + " (commit " + info.Commit + ")"
	}
	return info.Version
}
