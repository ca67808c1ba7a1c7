package store

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/internal/jsontree"
)

// serverReserve is the number of bytes below MaxDocument that a completed document must
// leave free. The server needs them later for revisions, times, the actor, and the
// secrets of a client.
const serverReserve = 1 << 10

// maxPatch limits a request document, in bytes. It may be longer than MaxDocument
// because it need not be in canonical form.
const maxPatch = 2 * MaxDocument

// CompleteTenant returns the whole tenant that a merge patch (RFC 7396) describes.
//
// Without a current tenant it fills in the defaults, and adjusts default durations to
// the given ones. With one it changes the members that the patch has, and null resets a
// member to its default. Uid, revisions, times and actor are those of current, or zero.
// The result shares no memory with current.
//
// The error is an *Error of CodeInvalid that lists every fault.
func CompleteTenant(current *Tenant, patch []byte) (*Tenant, error) {
	return ReadPatch(patch).Tenant(current)
}

// Patch is a merge patch that was read. It can be used once.
type Patch struct {
	*patchDecoder
	size int // of its text
}

// ReadPatch reads a merge patch. Its faults are in the error of the method that uses it.
func ReadPatch(patch []byte) *Patch {
	return &Patch{parsePatchIn(jsontree.NewRoom(), patch), len(patch)}
}

// Tenant is CompleteTenant.
func (p *Patch) Tenant(current *Tenant) (*Tenant, error) {
	t := defaultTenant()
	fixed := []fixedMember{{"format_version", FormatVersion}, {"kind", "tenant"}}
	if current != nil {
		t = cloneDoc(current)
		fixed = append(fixed, fixedMember{"slug", current.Slug})
	} else {
		p.given = map[string]bool{}
	}

	keyPolicy := p.root.Get("key_policy")
	keyPolicy.Remove("rotates") // the server sets it
	autoRotate := keyPolicy.Get("auto_rotate")
	quota := p.root.Get("quotas").Get("max_registered_clients")
	noQuota := quota == nil || quota.Kind == jsontree.Null
	p.merge(t, defaultTenant(), t.UID, fixed)
	if current == nil {
		t.adjustDurations(p.given)
	}
	if t.KeyPolicy.Alg == "Ed25519" { // RFC 9864 has this name for it
		t.KeyPolicy.Alg = "EdDSA"
	}
	if at := slices.Index(t.MoreKeyAlgs, "Ed25519"); at >= 0 {
		t.MoreKeyAlgs = slices.Replace(slices.Clone(t.MoreKeyAlgs), at, at+1, "EdDSA")
	}
	if t.Registration == "off" {
		t.Registration = ""
	}
	if t.Registration != "" && noQuota && t.Quotas.MaxRegisteredClients == 0 {
		t.Quotas.MaxRegisteredClients = registeredQuota
	}
	t.KeyPolicy.Rotates = t.KeyPolicy.AutoRotate && (autoRotate != nil || t.KeyPolicy.Rotates)

	name := "tenant"
	if CheckSlug(t.Slug) == nil {
		name = Ref{Kind: "tenant", Tenant: t.Slug}.String()
	}
	size := func(t *Tenant) int { return canonicalSize(t, &t.Meta, nil) }
	check := func(t *Tenant, fs *faults) {
		t.checkFields(fs)
		t.checkRequested(current, fs)
	}
	if err := validate(p.patchDecoder, name, t, current, check, size); err != nil {
		return nil, err
	}
	return t, nil
}

// CompleteClient returns the whole client that a merge patch describes, as
// CompleteTenant does. Secrets are those of current. Whether the scopes exist, and what
// the tenant allows, is not checked here: see CheckClientPolicy.
func CompleteClient(current *Client, tenant, id string, patch []byte) (*Client, error) {
	return ReadPatch(patch).Client(current, tenant, id)
}

// Client is CompleteClient.
func (p *Patch) Client(current *Client, tenant, id string) (*Client, error) {
	// 1. Secrets cannot be in a document.
	if v := p.root.Get("client_secret"); v != nil {
		p.add("client_secret", "is made by the server; leave it out (an existing one is imported with --secret-file)")
		p.remove("client_secret")
	}
	p.refuseSecrets(current)
	p.remove("secrets")

	// 2. Merge the patch into the current or the default client.
	c := defaultClient(tenant, id)
	if current != nil {
		c = cloneDoc(current)
	}
	usesDefault := func(name string) bool {
		v := p.root.Get(name)
		return v == nil && current == nil || v != nil && v.Kind == jsontree.Null
	}
	if v := p.root.Get("registered"); current == nil && v != nil && v.Kind == jsontree.Bool {
		c.Registered = v.Text == "true" // a copy of a self-registered client is no more trusted than the original
	}
	defaultResponseTypes := usesDefault("response_types")
	defaultScopes := usesDefault("scopes")
	defaultApplicationType := usesDefault("application_type")
	p.merge(c, clientDefaults, c.UID, []fixedMember{{"format_version", FormatVersion}, {"kind", "client"}, {"tenant", tenant}, {"client_id", id}})

	// 3. Some defaults depend on the merged grant types and redirect URIs.
	usesCode := contains(c.GrantTypes, GrantAuthorizationCode)
	if !usesCode && defaultResponseTypes {
		c.ResponseTypes = []string{}
	}
	if !usesCode && defaultScopes {
		c.Scopes = []string{}
	}
	if defaultApplicationType {
		c.ApplicationType = applicationType(c.RedirectURIs)
	}
	slices.Sort(c.Scopes)

	// 4. Check the result.
	size := func(c *Client) int { return canonicalSize(c, &c.Meta, &c.Secrets) }
	if current == nil && p.size <= smallPatch {
		size = func(*Client) int { return 0 }
	}
	check := func(c *Client, fs *faults) {
		c.checkFields(fs)
		c.checkRequested(current, fs)
	}
	if err := validate(p.patchDecoder, documentName("client", tenant, id), c, current, check, size); err != nil {
		return nil, err
	}
	return c, nil
}

// visibleSecretMembers are the members of a client secret that View leaves in.
var visibleSecretMembers = []string{"id", "state", "hint", "created_at", "expires_at"}

// refuseSecrets adds a fault for each secret or hash in the patch, because a document
// cannot set secrets. Members that View shows and hashes that the client already has
// are accepted, so that output can be used as input. Anything else must not be dropped
// silently: the client could no longer log in.
func (p *patchDecoder) refuseSecrets(current *Client) {
	secrets := p.root.Get("secrets")
	if secrets == nil || secrets.Kind == jsontree.Null {
		return
	}
	if secrets.Kind != jsontree.List {
		p.add("secrets", "cannot be set by a document; import a secret with --secret-file")
		return
	}

	for i, s := range secrets.Items {
		at := fmt.Sprintf("secrets[%d]", i)
		if s.Kind != jsontree.Object {
			p.add(at, "cannot be set by a document; import a secret with --secret-file")
			continue
		}
		for _, m := range s.Members {
			switch {
			case contains(visibleSecretMembers, m.Name):
			case m.Name == "hash" && current.hasHash(m.Value.Text), m.Name == "mark" && current != nil:
			case m.Name == "hash":
				p.add(at+".hash", "is the hash of a secret, which this version cannot keep; leave out secrets, and import the secret itself with --secret-file")
			default:
				p.add(at+"."+m.Name, "cannot be set by a document; import a secret with --secret-file")
			}
		}
	}
}

// hasHash reports whether the client has a secret with this hash. A nil client has
// none.
func (c *Client) hasHash(hash string) bool {
	return c != nil && slices.ContainsFunc(c.Secrets, func(s Secret) bool { return s.Hash == hash })
}

// smallPatch is the largest patch, in bytes, that can never become a document of more
// than MaxDocument. Each of its bytes starts at most one line, whose indent is at most
// 64 bytes (32 levels), and the defaults take less than 4 KiB.
const smallPatch = (MaxDocument - serverReserve - 4<<10) / (2*jsontree.MaxDepth + 2)

// CompleteScope returns the whole scope that a merge patch describes, as CompleteTenant
// does. Only the server can set "system".
func CompleteScope(current *Scope, tenant, name string, patch []byte) (*Scope, error) {
	return ReadPatch(patch).Scope(current, tenant, name)
}

// Scope is CompleteScope.
func (p *Patch) Scope(current *Scope, tenant, name string) (*Scope, error) {
	s := defaultScope(tenant, name)
	if current != nil {
		s = cloneDoc(current)
	}

	if v := p.root.Get("system"); v != nil && v.Kind != jsontree.Null && v.Text != strconv.FormatBool(s.System) {
		p.add("system", "is set by the server and is %t", s.System)
	}
	p.remove("system")
	p.merge(s, defaultScope(tenant, name), s.UID, []fixedMember{{"format_version", FormatVersion}, {"kind", "scope"}, {"tenant", tenant}, {"name", name}})

	size := func(s *Scope) int { return canonicalSize(s, &s.Meta, nil) }
	if err := validate(p.patchDecoder, documentName("scope", tenant, name), s, current, (*Scope).checkFields, size); err != nil {
		return nil, err
	}
	return s, nil
}

// documentName returns the name of a document for an error message, or only its kind if
// the name is not valid.
func documentName(kind, tenant, name string) string {
	r := Ref{kind, tenant, name}
	if r.check() != nil {
		return kind
	}
	return r.String()
}

// serverMembers are ignored in a patch. They are accepted because output has them, and
// output can be used as input. The exception is "registered", which a new client keeps.
var serverMembers = []string{"uid", "create_revision", "revision", "created_at", "updated_at", "updated_by", "applied", "ended_secrets", "registered", "registration_token_hash", "locked_fields", "index", "replayed", "published"}

// fixedMember is a member that a patch may leave out but not change.
type fixedMember struct{ name, value string }

// patchDecoder applies a merge patch to a document and collects the faults.
type patchDecoder struct {
	decoder
	root       *jsontree.Node // an object; empty if the patch cannot be read
	unreadable bool           // the patch is no JSON object; its faults are reported alone
	room       *jsontree.Room // with the first nodes; may be nil
}

// parsePatch parses a merge patch. An empty patch changes nothing.
func parsePatch(patch []byte) *patchDecoder { return parsePatchIn(nil, patch) }

func parsePatchIn(room *jsontree.Room, patch []byte) *patchDecoder {
	p := &patchDecoder{decoder: decoder{patch: true}, root: jsontree.NewObject(), room: room}
	if len(bytes.TrimSpace(patch)) == 0 {
		return p
	}

	n := parseIn(room, patch, maxPatch, &p.faults)
	if n != nil && n.Kind != jsontree.Object {
		p.add("", "must be a JSON object")
		n = nil
	}
	p.unreadable = n == nil
	if !p.unreadable {
		p.root = n
	}
	return p
}

// remove removes a member from the patch.
func (p *patchDecoder) remove(name string) { p.root.Remove(name) }

// merge checks and removes the members that the caller cannot set, and decodes the
// others into doc. def is the default document, to which null resets. Afterwards the patch
// is empty.
func (p *patchDecoder) merge(doc, def any, uid string, fixed []fixedMember) {
	for _, x := range fixed {
		v := p.root.Get(x.name)
		switch {
		case v == nil || v.Kind == jsontree.Null:
		case v.Kind != jsontree.String:
			p.add(x.name, "must be %s", kindNames[jsontree.String])
		case v.Text != x.value:
			p.add(x.name, "is %s; must be %s or left out", quote(v.Text), quote(x.value))
		}

		p.remove(x.name)
	}

	if v := p.root.Get("uid"); uid != "" && v != nil && v.Kind != jsontree.Null && v.Text != uid {
		p.add("uid", "is %s, but this one has %s: it was deleted and made again", quote(v.Text), uid)
	}
	if _, _, err := revisionOf(p.root); err != nil {
		p.addErr("revision", err)
	}

	for _, name := range serverMembers {
		p.remove(name)
	}

	p.decode(p.root, reflect.ValueOf(doc).Elem(), reflect.ValueOf(def).Elem())
	p.root = jsontree.NewObject()
	p.room.Free()
	p.room = nil
}

// validate checks the completed document and returns all faults. A fault of check is left out
// if decoding has already found one at its path, because the value there is not the given one.
// It is also left out if current has it: a rule that came later must not prevent other changes.
// current is nil if there is no document yet.
func validate[T any](p *patchDecoder, name string, doc, current *T, check func(*T, *faults), size func(*T) int) error {
	if p.unreadable {
		return p.refusal(name)
	}

	found := slices.Clone(p.faults)
	var more, before faults
	check(doc, &more)
	if len(more) > 0 && current != nil {
		check(current, &before)
	}
	for _, f := range more {
		known := slices.Contains(before, f) || slices.ContainsFunc(found, func(x Field) bool {
			return x.Path == f.Path || strings.HasPrefix(x.Path, f.Path+"[") || strings.HasPrefix(x.Path, f.Path+".")
		})
		if !known {
			p.add(f.Path, "%s", f.Message)
		}
	}

	if len(p.faults) == 0 {
		const most = MaxDocument - serverReserve
		n := size(doc)
		if n > most && (current == nil || n > size(cloneDoc(current))) {
			p.add("", "is %d bytes long in canonical form; at most %d are allowed", n, most)
		}
	}
	return p.refusal(name)
}

// canonicalSize returns the length of a document's canonical form, in bytes, without
// the fields that the server sets. meta and secrets point into doc; they are cleared
// for the time of the call.
func canonicalSize(doc any, meta *Meta, secrets *[]Secret) int {
	m := *meta
	*meta = Meta{}
	defer func() { *meta = m }()
	if secrets != nil {
		s := *secrets
		*secrets = nil
		defer func() { *secrets = s }()
	}
	return len(Encode(doc))
}

// CheckPatch checks that a patch can be read. It returns the same error as the
// functions that apply a patch, for a patch that is not applied because its document
// already exists.
func CheckPatch(name string, patch []byte) error { return parsePatch(patch).refusal(name) }

// PatchRevision returns the "revision" member of a patch, which has the effect of
// --if-revision. given is false if it is missing or null.
func PatchRevision(patch []byte) (rev uint64, given bool, err error) {
	if !bytes.Contains(patch, []byte(`"revision"`)) && !bytes.Contains(patch, []byte(`\u`)) {
		return 0, false, nil // other faults are found where the patch is applied
	}

	p := parsePatch(patch)
	if len(p.faults) == 0 {
		rev, given, err = revisionOf(p.root)
		p.addErr("revision", err)
	}
	return rev, given, p.refusal("document")
}

// revisionOf returns the "revision" member of a parsed patch.
func revisionOf(n *jsontree.Node) (rev uint64, given bool, err error) {
	v := n.Get("revision")
	if v == nil || v.Kind == jsontree.Null {
		return 0, false, nil
	}
	if v.Kind == jsontree.Number {
		rev, err = strconv.ParseUint(v.Text, 10, 64)
	}
	if v.Kind != jsontree.Number || err != nil {
		return 0, false, errors.New("must be a whole number, not negative")
	}
	return rev, true, nil
}
