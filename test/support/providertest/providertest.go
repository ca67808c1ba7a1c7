//go:build linux

// Package providertest has what the tests of the providers share: a browser, other
// programs, and the commands in the manual.
package providertest

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/test/live"
)

// Repository returns the root directory of the repository.
func Repository(t *testing.T) string {
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for ; dir != "/"; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	t.Fatal("the test does not run inside the repository")
	return ""
}

// ManualSection returns the text of a section of a page in docs, with continuation lines joined.
func ManualSection(t *testing.T, name, heading string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(Repository(t), "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	_, section, found := strings.Cut(string(page), "\n## "+heading+"\n")
	if !found { // it may be a subsection
		_, section, found = strings.Cut(string(page), "\n### "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n### ")
	}
	if !found {
		t.Fatalf("docs/%s has no section %q", name, heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	return strings.ReplaceAll(section, "\\\n", "")
}

// ManualBlocks returns the code blocks in one language from a section of a page of the manual.
func ManualBlocks(t *testing.T, page, heading, language string) (blocks []string) {
	t.Helper()
	for _, m := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(ManualSection(t, page, heading), -1) {
		blocks = append(blocks, m[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("section %q of %s has no %s block", heading, page, language)
	}
	return blocks
}

// Step is a command in a transcript of the manual, and the output that the manual shows for it.
type Step struct{ Command, Output string }

// ManualSteps returns the commands of the transcripts in a section of a page of the manual.
func ManualSteps(t *testing.T, page, heading string) (steps []Step) {
	t.Helper()
	for line := range strings.Lines(strings.Join(ManualBlocks(t, page, heading, "console"), "")) {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			steps = append(steps, Step{Command: strings.TrimSpace(command)})
		} else {
			steps[len(steps)-1].Output += line
		}
	}
	return steps
}

// InstallNPM copies an npm package to a temporary directory, installs its dependencies, and returns the
// directory. It skips the test if that is impossible on this machine.
func InstallNPM(t *testing.T, source string) string {
	if exec.Command("node", "-e", "process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)").Run() != nil {
		t.Skip("Node.js 26 or later is required")
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(source)); err != nil {
		t.Fatal(err)
	}
	live.InstallNPM(t, dir)
	return dir
}

// Process is a program that runs until the test ends.
type Process struct {
	*exec.Cmd
	Input io.Writer

	t      testing.TB
	output *bufio.Scanner
}

// Start starts a command. Unless its Stderr is set, that goes to the test's log.
func Start(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	if cmd.Stderr == nil {
		cmd.Stderr = t.Output()
	}
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &Process{cmd, input, t, bufio.NewScanner(output)}
	t.Cleanup(p.Kill)
	return p
}

// Next reads a line of the form "LABEL: VALUE", and returns the value.
func (p *Process) Next(label string) string {
	p.t.Helper()
	timeout := time.AfterFunc(live.Patience, func() { p.Process.Kill() })
	defer timeout.Stop()
	p.output.Scan()
	value, ok := strings.CutPrefix(p.output.Text(), label+": ")
	if !ok {
		p.t.Fatalf("%s printed %q, want %s", filepath.Base(p.Path), p.output.Text(), label)
	}
	return value
}

// Kill kills the process and waits for it.
func (p *Process) Kill() {
	p.Process.Kill()
	p.Wait()
}
