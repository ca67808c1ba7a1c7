//go:build !linux

package freshness

import "time"

// Nodes and mirrors run only on Linux. Other systems have no boot ID or boot clock that a reader
// could share with them.

const (
	kernelBootIDFile = ""
	openFlags        = 0
)

func uptime() time.Duration { return 0 }
