package reader

// entries holds the values of a [Cache]. They are grouped by tenant, so that evicting one tenant does not
// scan the others while all lookups wait. Values that belong to no tenant have the empty slug.
type entries map[string]map[entryKey]any

type entryKey struct{ kind, name string }

// get returns the value for ref, or nil.
func (e entries) get(ref Ref) any { return e[ref.Tenant][entryKey{ref.Kind, ref.Name}] }

func (e entries) set(ref Ref, value any) {
	if e[ref.Tenant] == nil {
		e[ref.Tenant] = map[entryKey]any{}
	}
	e[ref.Tenant][entryKey{ref.Kind, ref.Name}] = value
}

func (e entries) remove(ref Ref) {
	delete(e[ref.Tenant], entryKey{ref.Kind, ref.Name})
	if len(e[ref.Tenant]) == 0 { // the tenant may have been deleted
		e.removeTenant(ref.Tenant)
	}
}

func (e entries) removeTenant(slug string) { delete(e, slug) }
