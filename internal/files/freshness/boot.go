package freshness

import (
	"cmp"
	"fmt"
	"os"
	"strings"
)

// BootIDEnv is the environment variable that names a file to read the boot ID from, instead of asking
// the kernel. It is for containers that have their own boot ID. The process that publishes the files
// and the processes that read them must all get the same ID.
const BootIDEnv = "CPCTL_BOOT_ID_FILE"

// maxBootID is the maximum length of a boot ID, which must fit into fixed-size records.
const maxBootID = 64

// Boot identifies the current boot of the machine.
type Boot struct {
	// ID is empty on systems that have no boot ID.
	ID string

	// Borrowed is true if the ID comes from [BootIDEnv] and not from the kernel. The process may then
	// have its own boot clock too, as under gVisor, so ages are measured on the wall clock.
	Borrowed bool
}

// BootIDFile returns the file that contains the boot ID, or "" if there is none.
func BootIDFile() string { return cmp.Or(os.Getenv(BootIDEnv), kernelBootIDFile) }

// CurrentBoot returns the current boot.
func CurrentBoot() (Boot, error) {
	file := BootIDFile()
	if file == "" {
		return Boot{}, nil
	}
	id, err := ReadBootID(file)
	return Boot{ID: id, Borrowed: file != kernelBootIDFile}, err
}

// ReadBootID reads and validates the boot ID in a file.
func ReadBootID(file string) (string, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}

	const allowed = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_."
	id := strings.TrimSpace(string(b))
	if id == "" || len(id) > maxBootID || strings.Trim(id, allowed) != "" {
		return "", fmt.Errorf("%s must contain 1 to %d letters, digits, hyphens, underscores or periods", file, maxBootID)
	}
	return id, nil
}
