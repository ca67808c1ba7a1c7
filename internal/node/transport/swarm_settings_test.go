package transport_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cpctl/cpctl/internal/node/transport"
)

// electionTimeout is the shortest election and heartbeat timeout of a process.
const electionTimeout = 100 * time.Millisecond

// settings are the parameters that a seed selects.
type settings struct {
	Voters, Nonvoters int
	Latency           time.Duration
	CallTimeout       time.Duration
	MaxSkew           int // a process has up to this many times electionTimeout
	MaxSyncTime       time.Duration

	MaxRequestGap time.Duration // between two bursts of writes at a node
	MaxBurst      int
	MaxEntryBytes int
	SnapshotBytes int

	CallBytes    int // size limit of a request; 0 leaves it to the transport
	Batch        int // entries per request
	TrailingLogs uint64
	Compacted    bool // the cluster starts from a snapshot, instead of a log that begins at index 1

	MaxFaultGap  time.Duration
	MaxFaultTime time.Duration
	Faults       []string           // keys of faults, repeated according to their weight
	Odds         map[string]float64 // by key of hazards
}

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

func drawSettings(rng *rand.Rand) settings {
	const ms = time.Millisecond
	s := settings{
		Voters:        pick(rng, 3, 3, 5),
		Nonvoters:     pick(rng, 0, 0, 1, 2),
		Latency:       pick(rng, ms/10, 2*ms, 10*ms),
		CallTimeout:   pick(rng, 3*electionTimeout, transport.CallTimeout),
		MaxSkew:       pick(rng, 1, 1, 3),
		MaxSyncTime:   pick(rng, 0, ms, 10*ms),
		MaxRequestGap: pick(rng, electionTimeout, 3*electionTimeout, 6*electionTimeout),
		MaxBurst:      pick(rng, 1, 2, 4),
		MaxEntryBytes: pick(rng, 100, 100, 100, 100, 100, 8<<10, 8<<10, 200<<10),
		SnapshotBytes: pick(rng, 0, 0, 0, 40<<10),
		Batch:         pick(rng, 3, transport.Batch, transport.Batch, transport.Batch),
		TrailingLogs:  pick[uint64](rng, 1, 1, 4, 64),
		Compacted:     pick(rng, false, true),
		MaxFaultGap:   pick(rng, 2*electionTimeout, 4*electionTimeout),
		MaxFaultTime:  pick(rng, 5*electionTimeout, 10*electionTimeout),
		Odds:          map[string]float64{},
	}

	// Large entries are expensive, so most seeds scale the limit down instead. The real minimum is a
	// quarter of the largest entry.
	s.CallBytes = pick(rng, 0, 1, 1, 1, 8) * s.MaxEntryBytes / 4
	if s.MaxEntryBytes > 8<<10 {
		s.MaxBurst = min(s.MaxBurst, 2)
		s.MaxRequestGap = 6 * electionTimeout
	}

	for len(s.Faults) == 0 {
		for _, name := range slices.Sorted(maps.Keys(faults)) {
			weight := pick(rng, 0, 0, 1, 3)
			s.Faults = append(s.Faults, slices.Repeat([]string{name}, weight)...)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(hazards)) {
		if odds := pick(rng, 0, 0, 0.25, 1, 1) * hazards[name]; odds > 0 {
			s.Odds[name] = odds
		}
	}
	return s
}
