package quota

import (
	"sync"

	"github.com/cpctl/cpctl/pkg/access"
)

// A Pool limits a resource that all callers share, such as connections. Anyone may use the first Size
// slots. Once they are taken, a tenant or trust that holds fewer than Share slots can still get one of
// the Extra slots, so it cannot be locked out by another. Beyond those, Share slots are reserved for
// admins.
//
// The limits must be set before the first use.
type Pool struct {
	Size, Extra, Share int

	mu   sync.Mutex // guards used and held
	used int
	held map[string]int // by the result of GroupOf
}

// GroupOf returns the name of the callers that have a share in common.
func GroupOf(by access.Actor) string {
	switch {
	case by.Tenant != "":
		return "tenant/" + by.Tenant
	case by.Trust != "":
		return "trust/" + by.Trust
	}
	return by.String()
}

// Take takes a slot and reports whether one was available. If so, the caller must call [Pool.Give].
func (p *Pool) Take(by access.Actor) bool {
	group := GroupOf(by)
	p.mu.Lock()
	defer p.mu.Unlock()

	available := p.Size
	if p.held[group] < p.Share {
		available += p.Extra
		if by.Role == access.Admin && by.Trust == "" { // the reserve must let an admin delete a trust
			available += p.Share
		}
	}
	if p.used >= available {
		return false
	}

	if p.held == nil {
		p.held = map[string]int{}
	}
	p.held[group]++
	p.used++
	return true
}

// Give releases a slot.
func (p *Pool) Give(by access.Actor) {
	group := GroupOf(by)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used--
	if p.held[group]--; p.held[group] == 0 {
		delete(p.held, group)
	}
}
