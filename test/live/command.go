package live

import (
	"bytes"
	"encoding/json"
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Result is the exit code and the output of a command.
type Result struct {
	Args   []string
	Exit   int
	Stdout []byte
	Stderr string
}

// Run runs cpctl in a separate process with the given stdin, and waits for it
// to exit.
func Run(home string, stdin []byte, args ...string) (*Result, error) {
	c := exec.Command(Self(), args...)
	c.Env = Environ(home)
	if stdin != nil {
		c.Stdin = bytes.NewReader(stdin)
	}
	var out, errs bytes.Buffer
	c.Stdout, c.Stderr = &out, &errs
	err := c.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		return nil, err
	}
	return &Result{args, c.ProcessState.ExitCode(), out.Bytes(), errs.String()}, nil
}

// LocalCommand is [exec.Command] for a program that calls only the test's own servers. Unlike Go programs,
// curl and Python would send even requests for a loopback address to the user's proxy.
func LocalCommand(name string, args ...string) *exec.Cmd {
	c := exec.Command(name, args...)
	c.Env = append(c.Environ(), "no_proxy=*", "NO_PROXY=*")
	return c
}

// InstallNPM installs the locked dependencies of the npm package in dir. It skips the test if npm or
// its registry is unavailable.
func InstallNPM(t testing.TB, dir string) {
	t.Helper()
	if _, err := exec.LookPath("npm"); err != nil {
		t.Skip("npm is not installed")
	}
	npm := exec.Command("npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier", "--fetch-retries=0")
	npm.Dir = dir
	out, err := npm.CombinedOutput()
	if regexp.MustCompile(`ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ENETUNREACH|ETIMEDOUT`).Match(out) {
		t.Skipf("the npm registry is unreachable:\n%s", out)
	}
	if err != nil {
		t.Fatalf("npm failed: %v\n%s", err, out)
	}
}

// Args returns the arguments of a command for a server. It adds a timeout of [Patience], unless args has one.
func Args(server string, args ...string) []string {
	end := slices.Index(args, "--") // no flags may follow it
	if end < 0 {
		end = len(args)
	}
	flags := []string{"-s", server}
	if !slices.ContainsFunc(args[:end], func(arg string) bool { return arg == "--timeout" || strings.HasPrefix(arg, "--timeout=") }) {
		flags = append(flags, "--timeout", Patience.String())
	}
	return slices.Concat(args[:end], flags, args[end:])
}

// Cpctl runs a command against a server. The caller must check the exit code.
func (c *Cluster) Cpctl(server string, stdin []byte, args ...string) *Result {
	c.t.Helper()
	r, err := Run(c.Dir, stdin, Args(server, args...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	return r
}

// Must runs a command that has to succeed.
func (c *Cluster) Must(server string, args ...string) *Result {
	c.t.Helper()
	r := c.Cpctl(server, nil, args...)
	if r.Exit != 0 {
		c.t.Fatalf("cpctl %s: exit %d\n%s", strings.Join(args, " "), r.Exit, r.Stderr)
	}
	return r
}

// Decode parses the JSON that a command printed.
func Decode[T any](t testing.TB, r *Result) (v T) {
	t.Helper()
	if err := json.Unmarshal(r.Stdout, &v); err != nil {
		t.Fatalf("cpctl %s: exit %d, %v\n%s%s", strings.Join(r.Args, " "), r.Exit, err, r.Stdout, r.Stderr)
	}
	return v
}

// Written has the fields that every write command prints with -o json.
type Written struct {
	UID            string `json:"uid"`
	CreateRevision uint64 `json:"create_revision"`
	Revision       uint64 `json:"revision"`
	Index          uint64 `json:"index"`
	Replayed       bool   `json:"replayed"`
	Published      bool   `json:"published"`
	ClientSecret   string `json:"client_secret"`
}
