package people

import (
	"crypto/x509"
	"encoding/pem"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/pkg/config"
)

func newContextShow(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show [NAME]", Aliases: []string{"current"}, Short: "Show the settings in use and where each comes from",
		Long: "Show the settings that commands use here and now, and where each comes from: a flag, the\n" +
			"environment, the context, or the default. NAME works like --context NAME. No server is\n" +
			"asked, and no key is shown.",
		Args: cli.AtMostArgs(1), ValidArgsFunction: CompleteContexts(env, 1),
		RunE: func(_ *cobra.Command, args []string) error { return runContextShow(env, args) },
	}
}

func runContextShow(e *cli.Env, args []string) error {
	which := e.GivenFlag("context")
	if len(args) > 0 {
		e.Flags.Context = args[0]
		which = cli.Setting{Name: "context", Value: args[0], Source: cli.FromFlag, From: "NAME"}
	}

	c, err := e.CurrentContext()
	if err != nil {
		return err
	}

	f, err := e.Contexts()
	if err != nil {
		return err
	}

	var item contextItem
	switch {
	case c == nil:
		item.Servers, which.Value = []string{}, ""
	case which.Source == cli.FromDefault:
		item, which = itemOf(f, c), cli.Setting{Name: "context", Value: c.Name, Source: "current"}
	default:
		item, which.Value = itemOf(f, c), c.Name
	}

	file := e.GivenFlag("config")
	file.Value = e.ContextsPath()
	settings := []cli.Setting{which, file}
	more, err := settingsInUse(e, c)
	if err != nil {
		return err
	}

	settings = append(settings, more...)
	return e.View(writing.Document("context", item, output.Field{"settings", settings}), cli.ContextName(item.Name), func() error {
		t := output.Table{Titles: []string{"SETTING", "VALUE", "FROM"}}
		for _, s := range settings {
			t.Rows = append(t.Rows, []string{s.Name, s.Value, strings.TrimSpace(s.Source + " " + s.From)})
		}
		return e.Table(t)
	})
}

// settingsInUse returns the settings that commands would use.
func settingsInUse(e *cli.Env, c *config.Context) ([]cli.Setting, error) {
	server, err := e.ServerSetting()
	if err != nil {
		return nil, err
	}

	tenant, err := e.TenantSetting()
	if err != nil {
		return nil, err
	}

	out := []cli.Setting{server, tenant}
	if c == nil {
		c = new(config.Context)
	}

	for _, s := range []struct{ flag, kept string }{
		{"ca", authorityText(c.CA)}, {"cert", certificateText(e, c.Certificate)}, {"key", keyText(c.Key)},
	} {
		is := e.GivenFlag(s.flag)
		ofCert := s.flag != "ca" && (e.Flags.Cert != "" || e.Flags.Key != "") // the pair comes from one place
		if is.Value == "" && s.kept != "" && !ofCert {
			is = cli.Setting{Name: s.flag, Value: s.kept, Source: cli.FromContext, From: c.Name}
		} else if is.Value != "" && s.flag == "cert" {
			is.Value += certificateFileText(e, is.Value)
		}
		out = append(out, is)
	}

	for _, flag := range []string{"output", "timeout", "color", "no-input", "data-dir"} {
		is := e.GivenFlag(flag)
		if flag == "data-dir" && is.Source == cli.FromDefault {
			is.Value, _ = e.DataDir() // "" if nothing says where it is
		}
		out = append(out, is)
	}

	return out, nil
}

// certificateText describes the owner and the validity of a certificate.
func certificateText(e *cli.Env, certPEM string) string {
	if certPEM == "" {
		return ""
	}
	h, err := cli.HolderOf([]byte(certPEM))
	if err != nil {
		return "unreadable: " + err.Error()
	}
	return h.Identity.String() + " of cluster " + h.ClusterID + ", " + e.Validity(h)
}

// certificateFileText describes the certificate in a file.
func certificateFileText(e *cli.Env, path string) string {
	if path == "-" {
		return ""
	}
	b, err := e.ReadText(path, cli.MaxPEM)
	if err != nil {
		return " (unreadable)"
	}
	return " (" + certificateText(e, string(b)) + ")"
}

// authorityText returns the name of the cluster whose authority is trusted.
func authorityText(caPEM string) string {
	var names []string
	for rest := []byte(caPEM); ; {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		if block == nil {
			break
		}

		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return "unreadable: " + err.Error()
		}
		names = append(names, cert.Subject.CommonName+", until "+stampOf(cert.NotAfter))
	}

	if len(names) == 0 && caPEM != "" {
		return "unreadable: it is no certificate in PEM"
	}
	return strings.Join(names, "; ")
}

func keyText(key config.PrivateKey) string {
	if key == "" {
		return ""
	}
	return "kept, not shown"
}

func stampOf(t time.Time) string { return t.UTC().Format(time.RFC3339) }
