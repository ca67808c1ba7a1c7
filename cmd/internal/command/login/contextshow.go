package login

import (
	"crypto/x509"
	"encoding/pem"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/output"
	"github.com/cpctl/cpctl/cmd/internal/writing"
	"github.com/cpctl/cpctl/internal/files/config"
)

func newContextShow(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show [NAME]", Aliases: []string{"current"}, Short: "Show the effective settings and their sources",
		Long: "Show the effective settings and where each one comes from: a flag, the environment, the context\n" +
			"or the default. Passing NAME is the same as --context NAME.\n\n" +
			"The command does not contact a server or print private keys.",
		Example: "  cpctl context show",
		Args:    cli.AtMostArgs(1), ValidArgsFunction: CompleteContexts(env, 1),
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
		setting := e.GivenFlag(s.flag)
		// The certificate and the key always come from the same source.
		pairOverridden := s.flag != "ca" && (e.Flags.Cert != "" || e.Flags.Key != "")
		if setting.Value == "" && s.kept != "" && !pairOverridden {
			setting = cli.Setting{Name: s.flag, Value: s.kept, Source: cli.FromContext, From: c.Name}
		} else if setting.Value != "" && s.flag == "cert" {
			setting.Value += certificateFileText(e, setting.Value)
		}
		out = append(out, setting)
	}

	for _, flag := range []string{"output", "timeout", "color", "no-input", "data-dir", "stop-on-warning"} {
		setting := e.GivenFlag(flag)
		if flag == "data-dir" && setting.Source == cli.FromDefault {
			setting.Value, _ = e.DataDir() // empty if there is no default location
		}
		out = append(out, setting)
	}

	if fallbacks := e.Fallbacks(); len(fallbacks) > 0 {
		out = append(out, cli.Setting{Name: "fallbacks", Value: strings.Join(fallbacks, ","), Source: cli.FromContext, From: c.Name})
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
	b, err := cli.ReadPEM(e, path, cli.MaxPEM)
	if err != nil {
		return " (unreadable)"
	}
	return " (" + certificateText(e, string(b)) + ")"
}

// authorityText returns the common name and expiry time of each CA certificate in caPEM.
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
		names = append(names, cert.Subject.CommonName+", until "+formatTime(cert.NotAfter))
	}

	if len(names) == 0 && caPEM != "" {
		return "unreadable: not a PEM certificate"
	}
	return strings.Join(names, "; ")
}

func keyText(key config.PrivateKey) string {
	if key == "" {
		return ""
	}
	return "stored (not shown)"
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
