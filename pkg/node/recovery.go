package node

import "github.com/cpctl/cpctl/pkg/node/internal/recovery"

// These types are for recovering a cluster from its surviving data directories, and for creating a
// cluster from an archive. Package recovery implements both.
type (
	Survivor  = recovery.Survivor
	Outlook   = recovery.Outlook
	Answer    = recovery.Answer
	Loss      = recovery.Loss
	Recovered = recovery.Recovered

	Offline     = recovery.Offline
	FoundedFrom = recovery.FoundedFrom
)

// Survey reads the data directory of a stopped node and locks it until the Survivor is closed.
// Corruption is reported in the Survivor's Faults, not as an error.
func Survey(dir string) (*Survivor, error) { return recovery.Survey(dir) }

// Judge chooses the best of a cluster's surviving data directories.
func Judge(all []*Survivor) (*Outlook, error) { return recovery.Judge(all) }
