package providercmd

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/cpctl/cpctl/cmd/internal/manpage"
)

var updateManPage = flag.Bool("update", false, "rewrite "+manPageFile)

// manPageFile is the manual page that the packages install.
const manPageFile = "../../../../cpctl-provider/cpctl-provider.1"

func TestManPageIsCurrent(t *testing.T) {
	want := generateManPage(t)
	if *updateManPage {
		if err := os.WriteFile(manPageFile, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(manPageFile); err != nil || string(got) != want {
		t.Errorf("%s is stale (%v); run: go test ./cmd/internal/command/tokens/providercmd -run ManPage -update", manPageFile, err)
	}
}

const manPageEnd = `

.SH FILES
.TP
\fB/etc/cpctl/provider.env\fP
the variables for the systemd unit cpctl-provider.service
.TP
\fB/etc/cpctl/provider/\fP
a directory for certificates, upstreams and secrets, which only root and the provider can read
.TP
\fB/usr/share/doc/cpctl/docs/tokens/README.md\fP
the guide for new users
.TP
\fB/usr/share/doc/cpctl/docs/tokens/provider.md\fP
the reference


.SH SEE ALSO
\fBcpctl(1)\fP, \fBcpctl-mirror(1)\fP
`

// generateManPage formats the help as cmd/man.go does for cpctl, and adds each flag's variable. It is in a
// test so that the program does not link a Markdown parser.
func generateManPage(t *testing.T) string {
	command := newCommand("")
	command.InitDefaultVersionFlag()
	command.Long = manpage.Escape(command.Long)
	command.Flags().VisitAll(func(f *pflag.Flag) {
		placeholder, usage := pflag.UnquoteUsage(f)
		if f.Value.Type() != "bool" {
			if f.DefValue != "" && f.DefValue != "0s" && f.DefValue != "[]" {
				usage += " (default " + f.DefValue + ")"
			}
			usage += fmt.Sprintf(" [$CPCTL_PROVIDER_%s]", strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_")))
			f.DefValue = placeholder // cobra/doc prints --flag=DEFAULT
		}
		f.Usage = manpage.Escape(usage)
	})

	page, err := manpage.Generate(command)
	if err != nil {
		t.Fatal(err)
	}
	return page + manPageEnd
}
