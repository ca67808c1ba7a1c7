//go:build integration

package manual_test

import (
	"flag"
	"fmt"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/cpctl/cpctl/test/live"
)

var updatePicture = flag.Bool("update", false, "regenerate the pictures")

const (
	picturePath    = "docs/terminal.svg"
	devPicturePath = "docs/dev.svg"
)

// pictureSetup starts three nodes, and edits a folder of manifests after applying it.
const pictureSetup = `cpctl node --data-dir n1 --name n1 --listen 127.0.0.1:0 --heartbeat-timeout 2s >n1.log 2>&1 &
for n in n2 n3; do
	cpctl node --data-dir $n --name $n --listen 127.0.0.1:0 --heartbeat-timeout 2s --join unix:n1/cpctl.sock >$n.log 2>&1 &
done
export CPCTL_DATA_DIR=n1
cpctl cluster health --wait --can-lose 1 &&
cpctl tenant create acme &&
cpctl client create web -t acme --public --redirect-uri https://app.acme.example/cb &&
cpctl export --out tenants &&
cpctl apply -f tenants --yes &&
sed -i s,/cb,/callback, tenants/acme/clients/web.yaml &&
printf 'kind: scope\ntenant: acme\nname: orders:read\n' >tenants/acme/orders.yaml &&
echo done`

// The picture in docs/guide/4-troubleshooting.md shows real output. To regenerate it, run
//
//	go test -tags integration ./test/manual -run Picture -update
func TestManualPictureShowsCurrentOutput(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("script"); err != nil {
		t.Skip("script(1) is needed to run commands on a terminal")
	}
	w := open(t)
	if out, err := w.run(pictureSetup); err != nil || !strings.Contains(strings.Join(out, "\n"), "\ndone") {
		t.Fatalf("setup failed: %v\n%s", err, strings.Join(out, "\n"))
	}

	// A follower can lag for a moment, so repeat until the output matches.
	for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		var lines []string
		for _, command := range []string{"cpctl diff -f tenants", "cpctl cluster status"} {
			out, err := w.run("script -qc 'stty cols 80 -onlcr; " + command + " --color always 2>/dev/null' /dev/null </dev/null")
			if err != nil {
				t.Fatal(err)
			}
			lines = append(append(lines, "\x1b[34m$\x1b[0m "+command), out...)
		}
		got := drawTerminal(lines[:len(lines)-1])

		if *updatePicture {
			if err := os.WriteFile(filepath.Join(root, picturePath), []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if pictureText(got) == pictureText(read(t, picturePath)) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s is out of date; run this test with -update. The output is:\n%s", picturePath, strings.Join(lines, "\n"))
		}
	}
}

// The first two commands of dev.md get a token, and its picture shows the output of the first.
func TestDevPageGetsATokenAsInItsPicture(t *testing.T) {
	t.Parallel()
	const page = "docs/tokens/dev.md"
	devCommand, request := blocks(t, page, "sh")[0].lines[0], blocks(t, page, "console")[0]
	for _, program := range []string{"script", "curl"} {
		if _, err := exec.LookPath(program); err != nil {
			markAsRun([]block{request})
			t.Skip(err)
		}
	}
	w := open(t)
	const shown = "127.0.0.1:8080"
	address := live.ReserveAddress(t)
	w.replacements = []string{shown, address}
	w.script("starting", "script -qfc 'stty cols 100 -onlcr; exec "+devCommand+" --listen "+address+"' /dev/null >screen &\n"+waitUntil("grep -qs ^ready: screen"))
	w.block(request)
	w.script("waiting for the log", waitUntil("grep -q issued screen"))
	out, err := w.run("cat screen")
	if err != nil {
		t.Fatal(err)
	}
	w.script("stopping", "kill $! && wait") // it runs in another session, so it would outlive the shell under nohup

	screen := strings.NewReplacer(address, shown, filepath.Join(w.home, "work"), "/tmp").Replace(strings.Join(out, "\n"))
	screen = regexp.MustCompile(`\d\d:\d\d:\d\d`).ReplaceAllString(screen, "09:41:00")
	lines := []string{"\x1b[34m$\x1b[0m " + devCommand}
	for line := range strings.SplitSeq(strings.TrimSpace(screen), "\n") {
		for ; len(line) > 100 && !strings.Contains(line, "\x1b"); line = line[100:] { // wrap as the terminal does
			lines = append(lines, line[:100])
		}
		lines = append(lines, line)
	}
	got := drawTerminal(lines)
	if *updatePicture {
		if err := os.WriteFile(filepath.Join(root, devPicturePath), []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if pictureText(got) != pictureText(read(t, devPicturePath)) {
		t.Errorf("%s is out of date; run this test with -update. The output is:\n%s", devPicturePath, screen)
	}
}

var (
	colorSequence = regexp.MustCompile("\x1b\\[(\\d+)m([^\x1b]*)\x1b\\[0m")
	otherSequence = regexp.MustCompile("\x1b\\[\\d*m")
	svgTag        = regexp.MustCompile(`<[^>]*>`)

	terminalColors = map[string]string{"31": "#ff7b72", "32": "#7ee787", "33": "#e3b341", "34": "#79c0ff", "90": "#6e7681"}
)

// drawTerminal renders lines with ANSI colors as SVG.
func drawTerminal(lines []string) string {
	const margin, lineHeight, charWidth = 20, 20, 9

	var text strings.Builder
	columns := 0
	for i, line := range lines {
		columns = max(columns, utf8.RuneCountInString(otherSequence.ReplaceAllString(line, "")))
		line = colorSequence.ReplaceAllStringFunc(html.EscapeString(line), func(s string) string {
			m := colorSequence.FindStringSubmatch(s)
			if color := terminalColors[m[1]]; color != "" {
				return fmt.Sprintf(`<tspan fill="%s">%s</tspan>`, color, m[2])
			}
			if m[1] == "1" {
				return `<tspan font-weight="bold">` + m[2] + `</tspan>`
			}
			return m[2]
		})
		fmt.Fprintf(&text, "<text x=\"%d\" y=\"%d\" xml:space=\"preserve\">%s</text>\n", margin, margin+14+i*lineHeight, otherSequence.ReplaceAllString(line, ""))
	}

	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d">
<rect width="100%%" height="100%%" rx="8" fill="#161b22"/>
<g font-family="ui-monospace, Menlo, Consolas, monospace" font-size="14" fill="#e6edf3">
%s</g>
</svg>
`, 2*margin+columns*charWidth, 2*margin+len(lines)*lineHeight, text.String())
}

// pictureText returns the text of a picture, without the parts that differ between runs.
func pictureText(svg string) string {
	return scrub(strings.Split(svgTag.ReplaceAllString(svg, ""), "\n"))
}
