package fields

var scopeTexts = []text{
	{"name", "name that clients use to request the scope", "It cannot be changed.", "RFC 6749 section 3.3", []string{"id", "value"}},
	{"display_name", "title shown on consent pages", "", "", []string{"title"}},
	{"description", "explanation of the scope for users who are asked to consent", "", "", nil},
	{"claims", "claims that the scope adds to tokens", "", "OpenID Connect Core 1.0 section 5.4", []string{"mappers", "protocol_mappers", "attributes"}},
	{"depends_on", "other scopes that this scope requires", "They must exist, and dependencies must not form a cycle.", "", []string{"requires"}},
	{"system", "whether the scope is built in", "Built-in scopes are created with the tenant and cannot be deleted.", "", []string{"builtin"}},
	{"default", "whether the scope is granted when a request specifies no scopes", "", "RFC 6749 section 3.3", nil},
	{"consent", "whether users must consent to the scope",
		"With required, the user must agree. With implicit, the scope is granted without asking. With never, the scope is not shown on any page.", "", []string{"consent_required"}},
}
