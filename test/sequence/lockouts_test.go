//go:build integration

package sequence

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
)

// A lockout is a value that keeps someone out of one object, which the path and the uid identify.
type lockout struct{ path, uid, what string }

// lockoutsOf returns the disabled clients, the suspended tenants, and the restrictions of existing clients.
func lockoutsOf(s *state) map[lockout]bool {
	all := map[lockout]bool{}
	for ref, c := range s.clients {
		if !c.Enabled {
			all[lockout{ref.path(), c.UID, "disabled"}] = true
		}
	}
	for slug, t := range s.tenants {
		if t.State == "suspended" {
			all[lockout{tenantPath(slug), t.UID, "suspended"}] = true
		}
		if t.Login == nil {
			continue
		}
		for _, r := range t.Login.Restrict {
			if _, exists := s.clients[clientRef{slug, r.Client}]; exists {
				all[lockout{tenantPath(slug), t.UID, "restricts " + r.Client}] = true
			}
		}
	}
	return all
}

// A source says how the last write came about.
type source struct {
	command    string // "apply" or "restore"; empty for any other write
	isWhole    bool   // a restore of everything, or an apply of all of a tenant's manifests
	overridden bool   // with --accept
}

var suggestedOverride = regexp.MustCompile(`--stop-on-warning=false|--accept \S+( --accept \S+)*`)

// writeGuarded is write for an apply or a restore. If the command is refused, and names an override, it must have
// changed nothing. It is then repeated with that override, so that the sequence goes on.
func (w *world) writeGuarded(isWhole bool, format string, args ...any) result {
	line := fmt.Sprintf(format, args...)
	return w.mutate(func() result {
		w.source = source{command: strings.Fields(line)[0], isWhole: isWhole}
		for {
			r := w.read("%s", line)
			override := suggestedOverride.FindString(r.stderr)
			if r.code != exitRefused || override == "" || strings.Contains(line, override) {
				w.source.overridden = strings.Contains(line, "--accept")
				return r
			}
			if paths := changedPaths(w.now, w.observe()); len(paths) > 0 || r.stdout != "" {
				w.violate(stopOnWarning, "the command changed %v, and returned %s", paths, r)
			}
			line += " " + override
		}
	})
}

// checkLockouts checks that the last write has kept the lockouts by hand, unless it may lift them. It then updates
// the model. The deletion of a client that manifests manage counts as a lockout too, which only a restore may lift.
func (w *world) checkLockouts() {
	before, now := lockoutsOf(w.before), lockoutsOf(w.now)
	guarded := w.source.command != "" && !w.source.overridden

	for l := range w.lockouts {
		// Nobody is let in if the object is gone, or a restriction has lost its login or its client.
		applies := w.now.uid(l.path) == l.uid
		if id, isRestriction := strings.CutPrefix(l.what, "restricts "); isRestriction {
			slug := strings.Split(l.path, "/")[1]
			_, exists := w.now.clients[clientRef{slug, id}]
			applies = applies && exists && w.now.tenants[slug].Login != nil
		}
		if guarded && applies && !now[l] {
			w.violate(lockoutKept, "%s no longer has the lockout %q, which was made by hand", l.path, l.what)
		}
	}
	for ref := range w.deletedClients {
		if _, exists := w.now.clients[ref]; exists && guarded && w.source.command == "apply" {
			w.violate(lockoutKept, "%s was deleted by hand, and is back", ref)
		}
	}

	// A whole apply may have agreed with a lockout, and a whole restore replaces it with the archive's.
	maps.DeleteFunc(w.lockouts, func(l lockout, _ bool) bool {
		isRewritten := w.before.files[l.path] != w.now.files[l.path]
		return !now[l] || (w.source.isWhole && isRewritten)
	})
	maps.DeleteFunc(w.deletedClients, func(ref clientRef, _ bool) bool {
		_, exists := w.now.clients[ref]
		mayAgree := w.source.command == "apply" && w.source.isWhole
		return exists || mayAgree || w.before.tenants[ref.tenant].UID != w.now.tenants[ref.tenant].UID
	})
	if w.source.command == "apply" || w.source.isWhole {
		return
	}
	for l := range now {
		if !before[l] && w.before.files[l.path] != w.now.files[l.path] {
			w.lockouts[l] = true
		}
	}
	for ref, c := range w.before.clients {
		_, exists := w.now.clients[ref]
		if _, hasTenant := w.now.tenants[ref.tenant]; hasTenant && !exists && c.Applied.Owner != "" {
			w.deletedClients[ref] = true
		}
	}
}
