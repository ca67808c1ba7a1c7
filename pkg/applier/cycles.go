package applier

import "github.com/cpctl/cpctl/pkg/store"

// cycleFinder finds scopes that depend on themselves, directly or indirectly. It uses Tarjan's
// algorithm for strongly connected components and caches the results, so checking every scope in a
// change visits each dependency once. The state must not change while a cycleFinder is in use.
type cycleFinder struct {
	state  *execution
	scopes map[string]*scopeVisit // by path
	open   []*scopeVisit          // visited scopes whose component is not complete yet
}

// scopeVisit is the search state of one scope.
type scopeVisit struct {
	pending  []string // dependencies not yet followed
	order    int      // position in visiting order
	low      int      // lowest order value among the scopes in cycleFinder.open that this scope can reach
	complete bool     // whether the scope's strongly connected component has been found
	onCycle  bool
}

// isOnCycle reports whether a scope is part of a dependency cycle. It avoids recursion because a
// dependency chain can be as long as the tenant's scope quota.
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
		if next == nil { // visit the dependency first; it stays in s.pending and is examined again afterward
			stack = append(stack, f.visit(path))
			continue
		}
		s.pending = s.pending[1:]
		if !next.complete { // next can also reach s, so both are on a cycle
			s.low = min(s.low, next.low)
			s.onCycle, next.onCycle = true, true
		}
	}
	return root.onCycle
}

// visit starts visiting the scope at path, which need not exist.
func (f *cycleFinder) visit(path string) *scopeVisit {
	s := &scopeVisit{order: len(f.scopes), low: len(f.scopes)}
	if d := f.state.Get(path); d != nil {
		s.pending = d.Head.(*store.ScopeHead).DependsOn
	}
	f.scopes[path] = s
	f.open = append(f.open, s)
	return s
}

// closeComponent marks root and all open scopes visited after it as complete.
func (f *cycleFinder) closeComponent(root *scopeVisit) {
	for !root.complete {
		f.open[len(f.open)-1].complete = true
		f.open = f.open[:len(f.open)-1]
	}
}
