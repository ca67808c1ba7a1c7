// Package long knows whether the tests run in full. Some take many minutes, since
// they wait for elections and restarts, or repeat what goes wrong only now and then.
// `go test ./...` leaves them out; everything runs with
//
//	CPCTL_TEST_LONG=1 go test -timeout 60m ./...
//
// A test that is named on the command line (-run) always runs in full.
package long

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// Variable in the environment has everything run, unless it is empty.
const Variable = "CPCTL_TEST_LONG"

// Run reports whether this run is a full one.
var Run = sync.OnceValue(func() bool {
	named := flag.Lookup("test.run").Value.String()
	return os.Getenv(Variable) != "" || named != ""
})

// Test leaves a test out of a short run.
func Test(t testing.TB) {
	t.Helper()
	if !Run() {
		t.Skipf("it takes long, and runs with %s=1 or if it is named", Variable)
	}
}

// Suite leaves the tests of a package out of a short run, but for those that the
// pattern matches; "" matches none, and then `go test` says "no tests to run".
// TestMain calls it before it runs the tests.
func Suite(always string) {
	flag.Parse()
	if Run() {
		return
	}
	if always == "" {
		always = "^$"
	}
	if err := flag.Set("test.run", always); err != nil {
		panic(err) // package testing has the flag
	}
	fmt.Printf("most of these tests take long and are left out: they run with %s=1, or if they are named\n", Variable)
}

// memoryRoom is what has to be free in memory for the files of a package's tests, in bytes.
// Containers have a file system in memory that is much smaller.
const memoryRoom = 1 << 30

// Memory returns a directory on a file system in memory with enough room for tests, or ""
// if there is none: then os.MkdirTemp takes the usual place.
func Memory() string {
	const dir = "/dev/shm"
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil || unix.Access(dir, unix.W_OK) != nil || fs.Bavail*uint64(fs.Bsize) < memoryRoom {
		return ""
	}
	return dir
}

// TempInMemory puts the temporary directories of a package's tests into Memory, unless
// TMPDIR says where they are to be. It is for packages that make and sync thousands of
// files and do not care what a disk makes of that. TestMain calls it before it runs the
// tests.
func TempInMemory() {
	if dir := Memory(); dir != "" && os.Getenv("TMPDIR") == "" {
		os.Setenv("TMPDIR", dir)
	}
}

// ballast raises the heap size at which the garbage collector starts. Its pages are never
// touched, so it uses no physical memory.
var ballast []byte

// CollectLessOften makes garbage collection less frequent, for packages whose tests allocate
// a lot but keep little. By default they would collect after every 4 MiB, and spend most of
// their CPU time on that. Unlike a higher GOGC, it does not multiply the size of a large heap.
// Call it from TestMain.
func CollectLessOften() {
	ballast = make([]byte, 32<<20)
	runtime.KeepAlive(ballast)
}

// Waiting lets so many parallel tests run at once for each core, for packages whose
// tests wait more than they compute. The -parallel of the command line goes before
// it, and the race detector leaves no processor time for more. TestMain calls it before
// it runs the tests.
func Waiting(perCore int) {
	if Raced {
		return
	}
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if given {
		return
	}
	if err := flag.Set("test.parallel", strconv.Itoa(perCore*runtime.GOMAXPROCS(0))); err != nil {
		panic(err) // package testing has the flag
	}
}
