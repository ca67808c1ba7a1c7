package loginrules

import (
	"cmp"
	"slices"

	"github.com/cpctl/cpctl/pkg/reader"
)

// A KeyPlan predicts the algorithms with which a tenant can sign, now and after each rotation.
type KeyPlan struct {
	Policy string   // key_policy.alg
	More   []string // more_key_algs

	// Active and Next are the algorithms of the main keys, and Scheduled is that of the key that a scheduled
	// rotation generates. Each defaults to Policy.
	Active, Next, Scheduled string

	// Bridged is set if Policy has an active additional key. The leader keeps it until a main key takes over.
	Bridged bool
}

// KeyPlanOf returns the plan for a tenant's published keys, which do not show a scheduled rotation.
func KeyPlanOf(t *reader.Tenant, keys []reader.Key) KeyPlan {
	p := KeyPlan{Policy: t.KeyPolicy.Alg, More: t.MoreKeyAlgs}
	for i, key := range keys { // the active and the next main key come first
		switch {
		case key.State == "active" && i == 0:
			p.Active = key.Alg
		case key.State == "next" && i == 1:
			p.Next = key.Alg
		case key.State == "active" && key.Alg == p.Policy:
			p.Bridged = true
		}
	}
	return p
}

// Main returns the main algorithm after 0, 1, 2 and 3 rotations. It does not change after that.
func (p KeyPlan) Main() [4]string {
	return [4]string{cmp.Or(p.Active, p.Policy), cmp.Or(p.Next, p.Policy), cmp.Or(p.Scheduled, p.Policy), p.Policy}
}

// Gap returns the number of rotations after which alg first has no key: 0 if it has none now, and -1 if it
// always has one.
func (p KeyPlan) Gap(alg string) int {
	if slices.Contains(p.More, alg) {
		return -1
	}
	bridged := p.Bridged && alg == p.Policy
	for rotations, main := range p.Main() {
		if main == alg {
			bridged = false
		} else if !bridged {
			return rotations
		}
	}
	return -1
}
