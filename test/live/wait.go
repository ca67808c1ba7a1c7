package live

import "time"

// Patience is how long a test waits for something that must happen. It is generous, because
// the machine may be busy.
const Patience = 2 * time.Minute
