package live

import (
	"os"
	"os/signal"
	"sync"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/cmd"
	"github.com/cpctl/cpctl/test/mistakes"
	"github.com/cpctl/cpctl/test/support/isolate"
	"github.com/cpctl/cpctl/test/support/long"
)

// runAsCpctl is the environment variable that makes the test binary act as
// cpctl.
const runAsCpctl = "CPCTL_TEST_PROCESS"

// Main runs the tests without the developer's settings; see [isolate.Run]. In a
// process that was started as cpctl, it runs cpctl and exits.
func Main(m *testing.M) {
	if AsCpctl() {
		os.Exit(cmd.Main(system(), os.Args[1:]))
	}

	// Children inherit ignored signals. Handle SIGHUP here, so that they do not
	// ignore it when the tests run under nohup.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)

	isolate.Run(m) // the testing package exits with its result when TestMain returns
}

// LongMain is [Main] for slow suites. A short run includes only the tests that
// match the given pattern. See package long.
func LongMain(m *testing.M, always string) {
	if !AsCpctl() {
		long.Suite(always)
	}
	Main(m)
}

// AsCpctl reports whether this process was started as cpctl.
func AsCpctl() bool { return os.Getenv(runAsCpctl) != "" }

// Environ returns a clean environment for a cpctl process, with home as its
// home and temporary directory.
func Environ(home string, more ...string) []string {
	env := []string{runAsCpctl + "=1", "HOME=" + home, "TMPDIR=" + home, "PATH=" + os.Getenv("PATH"), "NO_COLOR=1",
		"GORACE=atexit_sleep_ms=0", // the race detector would otherwise delay each exit by a second
		mistakes.Variable + "=" + os.Getenv(mistakes.Variable)}
	return append(env, more...)
}

// Self returns the path of the test binary.
var Self = sync.OnceValue(func() string {
	path, err := os.Executable()
	if err != nil {
		panic(err)
	}
	return path
})
