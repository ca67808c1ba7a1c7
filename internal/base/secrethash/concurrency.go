package secrethash

import "runtime/debug"

const (
	// memoryPerHash is the part of a memory limit that allows one more slow hash. A hash needs 19 MiB, which remain
	// as garbage while the next one runs.
	memoryPerHash = 64 << 20
	// minConcurrency keeps a small limit from serializing the hashes that need no memory, such as bcrypt.
	minConcurrency = 4
)

// Concurrency returns how many slow hashes may run at once on the given number of cores. A container can see all
// cores of a large host and still have little memory, so the runtime's memory limit lowers the result.
func Concurrency(cores int) int {
	byMemory := max(minConcurrency, debug.SetMemoryLimit(-1)/memoryPerHash)
	return int(min(int64(cores), byMemory))
}
