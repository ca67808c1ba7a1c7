package kinds

// SecretField is a field of a stored document that no output may contain.
type SecretField struct {
	Kind string
	// List is the list whose items have the field, or empty for a field of the document itself.
	List string
	Name string
}

// SecretFields lists all secret fields, except for encrypted settings, whose names the user chooses.
// store.View removes them for responses and the history, and the HTTP API's schemas omit them.
var SecretFields = []SecretField{
	{Kind: Client, Name: "registration_token_hash"},
	{Kind: Client, List: "secrets", Name: "hash"},
	{Kind: Client, List: "secrets", Name: "mark"},
	{Kind: Client, List: "ended_secrets", Name: "hash"},
	{Kind: Client, List: "ended_secrets", Name: "mark"},
	{Kind: Keyset, List: "keys", Name: "private_key"},
	{Kind: Keyset, List: "more", Name: "private_key"},
}
