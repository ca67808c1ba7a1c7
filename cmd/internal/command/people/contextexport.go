package people

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/store"
)

func newContextExport(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "export [NAME]", Short: "Write the key and the certificates of a context into a file, for other programs",
		Long: "Write the private key, the certificate and the cluster's authority of a context into one PEM\n" +
			"file (mode 0600), for programs that use the HTTP interface of a node. An existing file is\n" +
			"replaced. The certificate ends after 90 days. That of the context is renewed when a command\n" +
			"uses it after two thirds of them. Then export it again.",
		Example: "  cpctl context export prod --out prod.pem",
		Args:    cli.AtMostArgs(1), ValidArgsFunction: CompleteContexts(env, 1),
	}
	var out cli.PrivateOut
	cmd.Flags().StringVar(&out.Path, "out", "", "`FILE` to write, mode 0600")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if len(args) > 0 {
			env.Flags.Context = args[0]
		}
		return runContextExport(env, &out)
	}
	return cmd
}

func runContextExport(e *cli.Env, out *cli.PrivateOut) error {
	if out.Path == "" {
		return cli.Usagef("where to?").WithHint("pass --out FILE")
	}
	c, err := e.CurrentContext()
	if err != nil {
		return err
	}
	if c == nil || c.Key == "" {
		return store.Errorf(store.CodeNotFound, "there is no context with a certificate").WithHint("log in first: cpctl login --help")
	}
	f, err := e.Contexts()
	if err != nil {
		return err
	}

	if err := out.BeginFile(); err != nil {
		return err
	}
	defer out.Discard()
	text := strings.Join([]string{string(c.Key), c.Certificate, c.CA}, "\n") // the key first, where every program finds it
	if err := out.Write([]byte(text)); err != nil {
		return err
	}
	doc := writing.Document("context", itemOf(f, c), output.Field{"file", out.Path})
	return e.Show(doc, cli.ContextName(c.Name), func() error {
		return e.Line(cli.ContextName(c.Name) + " exported to " + out.Path)
	})
}
