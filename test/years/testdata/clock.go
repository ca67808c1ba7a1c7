package main

import (
	"os"
	"syscall"
	"unsafe"
)

var (
	// clockShift points to the number of seconds that the test has skipped, in a file that all processes map.
	clockShift *int64
	// initialShift is subtracted from the monotonic clock, which the runtime has read before init runs.
	initialShift int64
	// kernelClock is the address of clock_gettime in the vDSO.
	kernelClock uintptr
)

// replaceClock makes the runtime call a wrapper of kernelClock.
func replaceClock()

func init() {
	fd, err := syscall.Open(os.Getenv("YEARS_CLOCK_FILE"), syscall.O_RDONLY, 0)
	if err != nil {
		panic(err)
	}
	defer syscall.Close(fd)
	page, err := syscall.Mmap(fd, 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	clockShift = (*int64)(unsafe.Pointer(&page[0]))
	initialShift = *clockShift
	replaceClock()
}
