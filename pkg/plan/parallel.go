package plan

import (
	"slices"

	"github.com/cpctl/cpctl/internal/parallel"
)

// How many documents make a goroutine worth it: some, or clients whose secret may have to be
// hashed.
const (
	leastShare   = 256
	leastSecrets = 4
)

// followAll is followEach on all processors, if there are many documents. None is a tenant.
func (p *planner) followAll(paths []string) error {
	share := leastShare
	if slices.ContainsFunc(paths, func(path string) bool { return p.wanted[path].Secret != nil }) {
		share = leastSecrets
	}
	planners := make([]planner, parallel.Count(len(paths), share))
	errs := make([]error, len(planners))
	parallel.Parts(len(paths), share, func(i, from, to int) {
		planners[i] = *p
		planners[i].plan = new(Plan)
		planners[i].faults = nil
		errs[i] = planners[i].followEach(paths[from:to])
	})

	for i := range planners {
		if errs[i] != nil {
			return errs[i]
		}
		p.plan.Objects = append(p.plan.Objects, planners[i].plan.Objects...)
		p.plan.Unchanged += planners[i].plan.Unchanged
		p.plan.StillRevoked = append(p.plan.StillRevoked, planners[i].plan.StillRevoked...)
		p.faults = append(p.faults, planners[i].faults...)
	}
	p.faults = p.faults[:min(len(p.faults), maxFaults)]
	return nil
}

// followEach plans documents one after the other.
func (p *planner) followEach(paths []string) error {
	for _, path := range paths {
		bring := p.follow
		if p.wanted[path].Archived != nil {
			bring = p.bringBack
		}
		if err := bring(path, p.wanted[path]); err != nil {
			return err
		}
	}
	return nil
}
