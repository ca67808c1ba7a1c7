package node

import (
	"github.com/cpctl/cpctl/internal/unlock"
	"github.com/cpctl/cpctl/pkg/node/internal/recovery"
)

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

// SurveyUnlocked is like [Survey] for a directory that may be encrypted. It fails if the directory
// needs an unlock key that is not among keys, which may be nil.
func SurveyUnlocked(dir string, keys *unlock.Keys) (*Survivor, error) {
	return recovery.SurveyUnlocked(dir, keys)
}

// Judge chooses the best of a cluster's surviving data directories.
func Judge(all []*Survivor) (*Outlook, error) { return recovery.Judge(all) }
