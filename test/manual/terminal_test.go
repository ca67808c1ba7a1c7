//go:build integration

package manual_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/cmd/cpctl-provider/testdata/asprovider"
	"github.com/cpctl/cpctl/test/support/isolate"
	"github.com/cpctl/cpctl/test/support/long"
)

const (
	serveCommand = "cpctl node"
	testCommand  = "go test ./..."
)

// defaultAddress is the node's address in the manual. The test replaces it with the
// address of its own node.
const defaultAddress = "127.0.0.1:7700"

// patience is the timeout for every wait. It allows for a busy machine.
const patience = time.Minute

// The test binary acts as cpctl or cpctl-provider when it is invoked under that name.
func TestMain(m *testing.M) {
	asprovider.Main()
	if filepath.Base(os.Args[0]) == "cpctl" {
		os.Exit(cmd.Main(cmd.System(), os.Args[1:]))
	}
	long.Waiting(4)
	code := isolate.Run(m)
	if code == 0 && ranAllTests() {
		if err := checkConsoleBlocksRan(); err != nil {
			fmt.Println(err)
			code = 1
		}
	}
	os.Exit(code)
}

// terminal is the shell in which the manual's commands are typed.
type terminal struct {
	t    *testing.T
	home string
	node string   // address of the node that serve started
	env  []string // environment of the commands
	in   io.Writer
	pipe *os.File // the output of the shell and its commands
	out  *bufio.Scanner

	// likeATerminal makes check run cpctl in a wide pseudo-terminal instead of a pipe.
	likeATerminal bool

	// replacements has pairs of a value that a page shows, such as an address or a token ID, and the
	// real value. Commands are typed with the real one.
	replacements []string
}

var tokenID = regexp.MustCompile(`\b[0-9a-f]{16}\b`)

// rememberIDs pairs the token IDs in the expected output with those in the real output.
func (w *terminal) rememberIDs(want, got []string) {
	shown, printed := tokenID.FindAllString(strings.Join(want, " "), -1), tokenID.FindAllString(strings.Join(got, " "), -1)
	for i := range min(len(shown), len(printed)) {
		w.replacements = append(w.replacements, shown[i], printed[i])
	}
}

// endOfCommand is printed after the output of a command.
const endOfCommand = "-- end of command --"

func open(t *testing.T) *terminal {
	t.Helper()
	home, err := os.MkdirTemp("", "readme") // t.TempDir is too long for the path of a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(home) })
	bin, work := filepath.Join(home, "bin"), filepath.Join(home, "work")
	self, err := os.Executable()
	if err == nil {
		err = os.MkdirAll(work, 0o700)
	}
	if err == nil {
		err = os.Mkdir(bin, 0o700)
	}
	if err == nil {
		err = os.Symlink(self, filepath.Join(bin, "cpctl"))
	}
	if err != nil {
		t.Fatal(err)
	}
	sh := exec.Command("bash")
	sh.Dir = work
	sh.Env = []string{"HOME=" + home, "PATH=" + bin + ":" + os.Getenv("PATH"), "TMPDIR=" + work,
		"CPCTL_DATA_DIR=" + dataDir(home), // the default for users other than root
		"CPCTL_TIMEOUT=" + patience.String()}
	pr, pw, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	sh.Stdout, sh.Stderr = pw, pw
	in, err := sh.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	start(t, sh)
	pw.Close()
	t.Cleanup(func() { pr.Close() })
	return &terminal{t: t, home: home, env: sh.Env, in: in, pipe: pr, out: bufio.NewScanner(pr)}
}

func dataDir(home string) string { return filepath.Join(home, ".local", "state", "cpctl") }

// start starts a process in a new process group, unless it sets its own SysProcAttr.
// The whole group is killed when the test ends.
func start(t *testing.T, c *exec.Cmd) {
	t.Helper()
	if c.SysProcAttr == nil {
		c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	}
	c.WaitDelay = time.Second
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		syscall.Kill(-c.Process.Pid, syscall.SIGKILL)
		c.Wait() // the error only reports the kill
	})
}

// erasedText matches what a terminal no longer shows, such as the progress of a slow command.
var erasedText = regexp.MustCompile(`.*\r\x1b\[K`)

// run runs a command in the shell and returns its combined stdout and stderr. The next
// command sees its exit code in $?.
func (w *terminal) run(command string) ([]string, error) {
	if w.node != "" {
		command = strings.ReplaceAll(command, defaultAddress, w.node)
	}
	fmt.Fprintf(w.in, "{ %s\n} </dev/null; rc=$?; printf '\\n%s\\n'; (exit $rc)\n", command, endOfCommand)
	var lines []string
	for w.out.Scan() {
		if w.out.Text() == endOfCommand {
			return lines, nil
		}
		lines = append(lines, erasedText.ReplaceAllString(w.out.Text(), ""))
	}
	return lines, fmt.Errorf("the shell ended in %q: %w", command, w.out.Err())
}

// isRetryable reports whether a command only observes background activity, so that it
// can be repeated until its output matches. Retiring the CA is retried too, as the
// manual advises, because it fails until every node has renewed its certificate.
func isRetryable(command string) bool {
	if command == "cpctl cluster rotate-ca --retire" {
		return true
	}
	return slices.ContainsFunc([]string{"cpctl cluster status", "cpctl cluster mirrors", "diff ", "grep ^ready:"}, func(prefix string) bool {
		return strings.HasPrefix(command, prefix)
	})
}

// check runs a command from a page and compares its output with want. It confirms a prompt if the page does.
func (w *terminal) check(page string, line int, command string, want []string) {
	w.t.Helper()
	deadline := time.Now().Add(patience)
	for {
		typed := strings.NewReplacer(w.replacements...).Replace(command)
		if w.likeATerminal && strings.HasPrefix(typed, "cpctl ") && !strings.HasSuffix(typed, "&") {
			quoted := strings.ReplaceAll(typed, "'", `'\''`)
			keyboard, screen := "true", "/dev/null"
			if slices.ContainsFunc(want, func(line string) bool { return strings.HasSuffix(line, "[y/N] y") }) {
				screen = filepath.Join(w.t.TempDir(), "screen")
				keyboard = waitUntil("grep -qsF y/N '"+screen+"'") + " && echo y"
			}
			typed = fmt.Sprintf("{ %s; } | NO_COLOR=1 script --quiet --flush --return --command 'stty cols 300; %s' '%s'", keyboard, quoted, screen)
		}
		got, err := w.run(typed)
		if err != nil {
			w.t.Fatal(err)
		}
		if strings.HasSuffix(command, "&") && len(want) > 0 && scrub(got) == "" {
			got = w.awaitLine()
		}
		if scrub(got) == scrub(want) {
			w.rememberIDs(want, got)
			return
		}
		if !isRetryable(command) || time.Now().After(deadline) {
			w.t.Fatalf("%s:%d: $ %s\nprinted:\n%s\nthe page says:\n%s", page, line, command, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

// awaitLine returns the next line that a command in the background prints, or nothing if there is none in time.
func (w *terminal) awaitLine() []string {
	w.pipe.SetReadDeadline(time.Now().Add(patience))
	defer w.pipe.SetReadDeadline(time.Time{})
	if !w.out.Scan() {
		return nil
	}
	return []string{w.out.Text()}
}

// block runs and checks all commands of a console block.
func (w *terminal) block(b block) {
	w.t.Helper()
	ranBlocks.Store(b.position(), true)
	for i := 0; i < len(b.lines); {
		command, ok := strings.CutPrefix(b.lines[i], "$ ")
		if !ok {
			w.t.Fatalf("%s:%d: not a command: %q", b.page, b.line+i, b.lines[i])
		}
		end := i + 1
		for strings.HasSuffix(command, `\`) && end < len(b.lines) {
			command += "\n" + b.lines[end]
			end++
		}
		printed := end
		for end < len(b.lines) && !strings.HasPrefix(b.lines[end], "$ ") {
			end++
		}
		w.check(b.page, b.line+i, command, b.lines[printed:end])
		i = end
	}
}

// serve starts a node with the default data directory, and waits for its ready line.
func (w *terminal) serve() {
	t := w.t
	t.Helper()
	server := exec.Command("sh", "-c", "exec "+serveCommand)
	server.Env = append(slices.Clone(w.env), "CPCTL_NAME=laptop", "CPCTL_LISTEN=127.0.0.1:0")
	var log bytes.Buffer
	server.Stderr = &log
	out, err := server.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	start(t, server)
	firstLine := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(out).ReadString('\n')
		firstLine <- line
	}()
	select {
	case line := <-firstLine:
		if !regexp.MustCompile(`^ready: node laptop, cluster [0-9a-f-]{36}, 127\.0\.0\.1:\d+\n$`).MatchString(line) {
			syscall.Kill(-server.Process.Pid, syscall.SIGKILL)
			server.Wait() // the log is complete once the killed process has exited
			t.Fatalf("%s printed %q\n%s", serveCommand, line, log.Bytes())
		}
		w.node = line[strings.LastIndex(line, " ")+1 : len(line)-1]
	case <-time.After(patience):
		t.Fatalf("%s does not answer", serveCommand)
	}
}

func TestTerminalOmitsErasedProgress(t *testing.T) {
	got, err := open(t).run(`printf '\r\033[K1 kB sent\r\033[K2 kB sent\r\033[Krestored'`)
	if err != nil || !slices.Equal(got, []string{"restored"}) {
		t.Errorf("got %q, %v", got, err)
	}
}
