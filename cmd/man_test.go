package cmd

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/cli"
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
				texts = append(texts, "--"+f.Name+" "+placeholder+" "+usage+shownDefault(f))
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
