package applier

import "github.com/cpctl/cpctl/pkg/store"

// cycleFinder finds the scopes that depend on themselves, directly or through others. It
// uses Tarjan's algorithm for strongly connected components and keeps its results, so
// that checking all scopes of a change visits each dependency once. The state must not
// change while it is in use.
type cycleFinder struct {
	state  *change
	scopes map[string]*scopeVisit // by path
	open   []*scopeVisit          // visited scopes whose component is not complete yet
}

// scopeVisit is the search state of one scope.
type scopeVisit struct {
	pending  []string // dependencies that are still to be followed
	order    int      // position in the order of visits
	low      int      // lowest order of an open scope that it reaches
	complete bool     // its component is known
	onCycle  bool
}

// isOnCycle reports whether a scope is part of a dependency cycle. It does not recurse,
// because a chain of dependencies may be as long as the quota of scopes.
func (f *cycleFinder) isOnCycle(slug, name string) bool {
	path := store.ScopePath(slug, name)
	if s := f.scopes[path]; s != nil {
		return s.onCycle
	}

	root := f.visit(path)
	for stack := []*scopeVisit{root}; len(stack) > 0; {
		s := stack[len(stack)-1]
		if len(s.pending) == 0 {
			stack = stack[:len(stack)-1]
			if s.low == s.order {
				f.closeComponent(s)
			}
			continue
		}

		path := store.ScopePath(slug, s.pending[0])
		next := f.scopes[path]
		if next == nil { // the same dependency is looked at again after the visit
			stack = append(stack, f.visit(path))
			continue
		}
		s.pending = s.pending[1:]
		if !next.complete { // it reaches s, too
			s.low = min(s.low, next.low)
			s.onCycle, next.onCycle = true, true
		}
	}
	return root.onCycle
}

// visit begins the visit of a scope, which need not exist.
func (f *cycleFinder) visit(path string) *scopeVisit {
	s := &scopeVisit{order: len(f.scopes), low: len(f.scopes)}
	if d := f.state.Get(path); d != nil {
		s.pending = d.Head.(*store.ScopeHead).DependsOn
	}
	f.scopes[path] = s
	f.open = append(f.open, s)
	return s
}

// closeComponent completes root and the open scopes that were visited after it.
func (f *cycleFinder) closeComponent(root *scopeVisit) {
	for !root.complete {
		f.open[len(f.open)-1].complete = true
		f.open = f.open[:len(f.open)-1]
	}
}
