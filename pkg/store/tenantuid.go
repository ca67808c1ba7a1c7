package store

// TenantUID returns the uid of the tenant that has the slug in this state, or "" if there is
// none. A slug can be reused after a deletion or a restore; the uid identifies the tenant.
func (s *state) TenantUID(slug string) string {
	doc := s.Get(TenantPath(slug))
	if doc == nil {
		return ""
	}
	return doc.Head.(*Tenant).UID
}
