//go:build !linux || cpctl_portable

package freshness

import "time"

// Systems other than Linux use no boot ID or boot clock, because developers there also read files that
// were copied from another machine.

const kernelBootIDFile = ""

func uptime() time.Duration { return 0 }
