// Command once runs a command and prints its wall time and CPU time in nanoseconds, and
// its peak memory in KiB. Linux counts what a parent has resident
// to the process that it starts, so the parent has to be small: compare itself is
// larger than what it measures.
package main

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

func main() {
	c := exec.Command(os.Args[1], os.Args[2:]...)
	c.Stderr = os.Stderr
	begun := time.Now()
	err := c.Run()
	took := time.Since(begun)
	if err != nil {
		fmt.Fprintln(os.Stderr, "once:", err)
		os.Exit(1)
	}
	cpu := c.ProcessState.UserTime() + c.ProcessState.SystemTime()
	fmt.Println(took.Nanoseconds(), cpu.Nanoseconds(), c.ProcessState.SysUsage().(*syscall.Rusage).Maxrss)
}
