package login

import (
	"crypto/x509"
	"encoding/pem"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

func newContextExport(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "export [NAME]", Short: "Export a context's key and certificates to a PEM file",
		Long: "Write a context's private key, certificate and CA certificate to one PEM file (mode 0600), for\n" +
			"programs that use a node's HTTP API. If the file holds anything but an export of the same login,\n" +
			"replacing it needs --force.\n\n" +
			"The certificate expires after 90 days. cpctl renews the context's certificate when you run a\n" +
			"command after two thirds of that time. The exported file is not updated, so export it again.\n" +
			"A certificate from a trust has a shorter lifetime and is not renewed.",
		Example: "  cpctl context export prod --out prod.pem",
		Args:    cli.AtMostArgs(1), ValidArgsFunction: CompleteContexts(env, 1),
	}
	var out cli.PrivateOut
	cmd.Flags().StringVar(&out.Path, "out", "", "write to `FILE`, with mode 0600")
	cli.AddForce(cmd, "out")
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
		return cli.Usagef("--out is required").WithHint("pass --out FILE")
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

	if err := out.BeginFile(e, exportOf(c.Certificate)); err != nil {
		return err
	}
	defer out.Discard()
	text := strings.Join([]string{string(c.Key), c.Certificate, c.CA}, "\n") // the key comes first, an order that every program accepts
	if err := out.Write([]byte(text)); err != nil {
		return err
	}
	doc := writing.Document("context", itemOf(f, c), output.Field{"file", out.Path})
	return e.Show(doc, cli.ContextName(c.Name), func() error {
		return e.Line(cli.ContextName(c.Name) + " exported to " + out.Path)
	})
}

// exportOf accepts an export of the same login as certificate, which may have been renewed since.
func exportOf(certificate string) cli.Recognizer {
	return func(start []byte) (string, error) {
		old, own := holderOf(start), holderOf([]byte(certificate))
		switch {
		case old == "":
			return "is not an exported context", nil
		case old != own:
			return "has another login (" + old + ")", nil
		}
		return "", nil
	}
}

// holderOf describes the holder of the first certificate in PEM text. It returns "" unless cpctl has issued it.
func holderOf(text []byte) string {
	block, rest := pem.Decode(text)
	for block != nil && block.Type != "CERTIFICATE" {
		block, rest = pem.Decode(rest)
	}
	if block == nil {
		return ""
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return ""
	}
	id, err := pki.IdentityOf(cert)
	if err != nil {
		return ""
	}
	id.Subject = "" // it may differ in each run of a job
	return id.String() + " of cluster " + id.ClusterID
}
