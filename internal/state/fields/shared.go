package fields

import "github.com/cpctl/cpctl/internal/base/kinds"

var kindTexts = []Kind{
	{kinds.Tenant, "a customer of the platform, with its policies for clients and keys",
		"An authorization server serves each tenant under its own issuer. Every client, scope and signing key belongs to one tenant.",
		"tenants/SLUG/tenant.json"},
	{kinds.Client, "an application that may request tokens from a tenant",
		"An OAuth 2.0 or OpenID Connect client. Fields that RFC 7591 defines have the same names and meanings here.",
		"tenants/TENANT/clients/CLIENT_ID.json"},
	{kinds.Scope, "a permission that a client may request",
		"A client can be granted only the scopes in its scopes field. Every tenant starts with the standard OpenID Connect scopes.",
		"tenants/TENANT/scopes/NAME.json"},
	{kinds.Keyset, "the signing keys of a tenant, or of the platform itself",
		"The server manages the keyset; see cpctl key rotate and cpctl key revoke. An authorization server serves the public keys, jwks.json, unchanged.",
		"keys/TENANT/keyset.json"},
}

// sharedTexts describe the fields that several kinds have.
var sharedTexts = []text{
	{"format_version", "version of the object's format", "Within a major version, fields are only added. Readers should ignore unknown fields.", "", nil},
	{"kind", "kind of the object", "", "", nil},
	{"tenant", "slug of the tenant that the object belongs to", "It cannot be changed.", "", []string{"realm", "organization"}},
	{"uid", "unique ID that is never reused", "An object that is deleted and re-created with the same name gets a new uid.", "RFC 9562 section 5.7", nil},
	{"labels", "key-value pairs for selecting objects", "Filter by label with cpctl ... list -l KEY=VALUE. Authorization servers ignore labels.", "", []string{"tags"}},
	{"annotations", "key-value notes for other programs", "Values may span several lines. Annotations cannot be used to select objects.", "", []string{"metadata"}},
	{"managed_by", "program or team that maintains the object", "This field tells people where to make changes. cpctl does not enforce it.", "", nil},
	{"settings", "custom settings for your authorization server",
		"Any JSON object, for data that cpctl has no field for. Supply a secret as `{secret_file: PATH}`, and cpctl encrypts it with the cluster key. A plaintext value is rejected if its field name suggests a secret. Names that start with `cpctl/` are reserved for cpctl-provider.", "",
		[]string{"attributes", "extensions", "custom"}},
	{"applied", "record of the manifest that was last applied to the object", "If the same owner applies a manifest that omits a previously applied field, the field is reset to its default.", "", nil},
	{"applied.owner", "owner that applied the manifest", "", "", nil},
	{"applied.fields", "fields that the manifest set", "", "", nil},
	{"create_revision", "revision at which the object was created", "", "", nil},
	{"revision", "revision at which the object was last changed", "In the input to an update, it acts like --if-revision.", "", []string{"version", "resource_version"}},
	{"created_at", "when the object was created", "", "", nil},
	{"updated_at", "when the object was last changed", "", "", nil},
	{"updated_by", "who last changed the object", "ROLE/NAME for a certificate holder, unix/UID for a user on a node's socket, or system.", "", nil},
}
