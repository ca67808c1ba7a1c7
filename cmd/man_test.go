package cmd

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/flaghelp"
)

// cobra/doc reads help texts as Markdown, which can silently drop characters such as * and <.
func TestManPagesKeepAllHelpText(t *testing.T) {
	files, err := generated()
	if err != nil {
		t.Fatal(err)
	}
	collapse := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	markup := regexp.MustCompile(`(?m)^\.[A-Z]{2}$|\\f[BIPR]|\\&`)
	unescape := strings.NewReplacer(`\\`, `\`, `\-`, "-")
	pages := map[string]string{}
	for _, f := range files {
		pages[f.name] = collapse(unescape.Replace(markup.ReplaceAllString(string(f.text), "")))
	}

	var check func(*cobra.Command)
	check = func(cmd *cobra.Command) {
		texts := []string{cmd.Short, cmd.Long, cmd.Example, strings.TrimSuffix(cmd.UseLine(), " [flags]")}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden && f.Deprecated == "" {
				placeholder, usage := pflag.UnquoteUsage(f)
				texts = append(texts, "--"+f.Name+" "+placeholder+" "+usage+flaghelp.Default(f))
			}
		})

		name := "man/" + strings.ReplaceAll(cmd.CommandPath(), " ", "-") + ".1"
		for _, text := range texts {
			if !strings.Contains(pages[name], collapse(text)) {
				t.Errorf("%s lacks %q", name, text)
			}
		}
		for _, sub := range cmd.Commands() {
			if sub.IsAvailableCommand() {
				check(sub)
			}
		}
	}
	check(newRoot(new(cli.Env)))
}

// manPageTexts returns the source of each manual page by its file name.
func manPageTexts(t *testing.T) map[string]string {
	files, err := manPages(newRoot(new(cli.Env)))
	require.NoError(t, err)
	pages := map[string]string{}
	for _, f := range files {
		pages[f.name] = string(f.text)
	}
	return pages
}

func TestManPagesListSubcommandsAsTheHelpDoes(t *testing.T) {
	pages := manPageTexts(t)
	markup := regexp.MustCompile(`(?m)^\.TP$|^\.SS |\\f[BP]`)
	var check func(*cobra.Command)
	check = func(cmd *cobra.Command) {
		name := "man/" + strings.ReplaceAll(cmd.CommandPath(), " ", "-") + ".1"
		_, section, _ := strings.Cut(pages[name], ".SH COMMANDS\n")
		section, _, _ = strings.Cut(section, ".SH ")
		section = strings.ReplaceAll(markup.ReplaceAllString(section, ""), `\-`, "-")
		section = strings.ReplaceAll(section, "\n"+cmd.CommandPath()+" ", "\n")

		var help strings.Builder
		writeCommands(&help, cmd, 1000)
		want := strings.NewReplacer("Available Commands:\n", "", ":\n", "\n").Replace(help.String())
		assert.Equal(t, strings.Join(strings.Fields(want), " "), strings.Join(strings.Fields(section), " "), name)

		for _, sub := range cmd.Commands() {
			if sub.IsAvailableCommand() {
				check(sub)
			}
		}
	}
	check(newRoot(new(cli.Env)))
	assert.Contains(t, pages["man/cpctl.1"], "\\fBcpctl tenant\\fP\nManage tenants\n")
}

// man wraps prose to the terminal's width, but only indents the lines between .nf and .fi.
func TestManPageRolesFit80Columns(t *testing.T) {
	const indentation = 7
	lists := regexp.MustCompile(`(?s)\.nf\n(.*?)\.fi\n`).FindAllStringSubmatch(rolesManual(), -1)
	require.NotEmpty(t, lists, "the lists of each role's actions")
	for _, list := range lists {
		for line := range strings.SplitSeq(strings.ReplaceAll(list[1], `\-`, "-"), "\n") {
			assert.LessOrEqual(t, indentation+len(line), 80, line)
		}
	}
}

func TestManPagesRenderTablesAsTaggedParagraphs(t *testing.T) {
	pages := manPageTexts(t)
	assert.Contains(t, pages["man/cpctl-restore.1"], ".TP\nstill_revoked\nthe credentials that stay revoked\n")
	assert.Contains(t, pages["man/cpctl-lint.1"], ".TP\nno-pkce\na public client without PKCE\n")
	assert.Contains(t, pages["man/cpctl-cluster-rotate-ca.1"], "once all members trust it, it issues certificates")
}

// groff 1.23 changes five ASCII characters unless a page defines them. Many distributions turn that off, so
// rendering a page with the installed groff would prove nothing.
func TestManPagesKeepASCIICharactersAndWholeFlags(t *testing.T) {
	requests := []string{`.char - \-`, `.char ' \(aq`, ".char ` \\(ga", `.char ^ \(ha`, `.char ~ \(ti`, ".nr HY 0", ".cflags 0 -"}
	for name, page := range manPageTexts(t) {
		start, _, _ := strings.Cut(page, ".TH ")
		require.Subset(t, strings.Split(start, "\n"), requests, name)
	}
}
