package importing

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/fields"
	"github.com/cpctl/cpctl/internal/lazy"
	"github.com/cpctl/cpctl/pkg/store"
)

// field is a field of an export.
type field struct {
	path   string // as it is spelled there
	value  any
	unsaid bool // the export does not have it: the value is what the server makes of that
}

var separators = strings.NewReplacer("-", "", "_", "")

// plainName is a field's name in lower case, without what separates its words.
func plainName(field string) string { return separators.Replace(strings.ToLower(field)) }

// addFields adds the members of an object to the fields, with the members of those objects in it of which
// the table knows more. In a list of objects the first one counts that has a member.
func (o *Object) addFields(t *table, prefix string, value any) {
	for _, item := range objects(value) {
		o.addFields(t, prefix, item)
	}
	object, _ := value.(map[string]any)
	for _, name := range sortedKeys(object) {
		path := plainName(prefix + name)
		if !isOn(o.of(path)) {
			o.fields[path] = field{path: prefix + name, value: object[name]}
		}
		if t.within[path] {
			o.addFields(t, prefix+name+".", object[name])
		}
	}
}

// of returns the value of a field: if it is not given, what the server makes of that.
func (o *Object) of(path string) any { return o.fields[plainName(path)].value }

// lookUp returns the value of a field of the object, or else of one around it.
func (o *Object) lookUp(path string) any { return cmp.Or(o.of(path), o.around.of(path)) }

// put gives a field another value than the export has.
func (o *Object) put(path string, value any) {
	o.fields[plainName(path)] = field{path: path, value: value}
}

// take fills an object from its export. Each field goes to its row, a missing one with the default of its server.
func (o *Object) take(t *table, export any) {
	o.addFields(t, "", export)
	named := inside(o.around.of("identity_providers.oidc.lifespans.custom"), textOf(o.of("lifespan"))) // of Authelia
	o.addFields(t, "lifespan.", named)

	missing := map[string]field{}
	for _, r := range t.rows {
		o.assume(&r, missing)
	}
	maps.Copy(o.fields, missing)

	for _, r := range t.rows { // of several names the first one that is given counts
		at := slices.IndexFunc(r.fields, func(name string) bool { return !o.isMissing(o.of(name)) })
		o.follow(&r, o.fields[plainName(r.fields[max(at, 0)])])
	}
	for _, name := range sortedKeys(o.fields) {
		if given := o.fields[name]; !isEmpty(given.value) && (strings.Contains(name, "#") || !t.knows(name) && t.rows != nil) {
			o.takeOther(t, given)
		}
	}
}

// takeOther takes a field without a row of its own. It may be one of a family, such as otpPolicy*.
func (o *Object) takeOther(t *table, f field) {
	at := slices.IndexFunc(t.rows, func(r row) bool { return matches([]string{plainName(r.fields[0])}, plainName(f.path)) })
	switch {
	case strings.Contains(f.path, "#"): // client_name#ja
		o.members["localized"].(map[string]any)[f.path] = textOf(f.value)
	case at >= 0:
		o.follow(&t.rows[at], f)
	case o.format.name == "other" && o.Ref.Kind == "client":
		o.refuse("%s is not known of %s; take it out of the file if the application does not need it", f.path, o.format.title)
	default:
		o.note(f.path, LeftOut, "is not known of %s", o.format.title)
	}
}

// checkValue makes a switch true or false, and takes out a lifetime that cannot be read, so that its default counts.
// A choice that cannot be read would be a guess: its client is refused.
func (o *Object) checkValue(r *row, f field) {
	if _, err := lifetime(f.path, f.value); err != nil && r.isLifetime {
		o.note(f.path, LeftOut, decide+"%v, so the default of %s counts", err, o.format.title)
		o.put(f.path, nil)
	}

	text := strings.ToLower(textOf(f.value))
	isAttribute := strings.HasPrefix(f.path, "attributes.") // Keycloak reads any text but true there as false
	on := text == "true" || !isAttribute && slices.Contains([]string{"1", "yes", "on"}, text)
	isUnreadable := r.isSwitch && !on && !slices.Contains(off, text) && !isAttribute
	switch {
	case r.isLifetime || !isUnreadable && !template().MatchString(text):
	case o.Ref.Kind == "client":
		o.refuse("%s is %.40q, which cannot be read: write its value into the file", f.path, textOf(f.value))
	default:
		o.note(f.path, LeftOut, decide+"%.40q cannot be read, and counts as off", textOf(f.value))
	}
	if r.isSwitch {
		o.put(f.path, on)
	}
}

// assume checks the field of a row, and if it is missing adds it with the value that the server takes.
func (o *Object) assume(r *row, missing map[string]field) {
	for _, name := range r.fields {
		if (r.isSwitch || r.isLifetime || len(r.values) > 1) && !isEmpty(o.of(name)) {
			o.checkValue(r, o.fields[plainName(name)])
		}
		if !o.isMissing(o.of(name)) && (!r.isLifetime || isOn(o.of(name))) { // a lifetime of 0 is as none
			return
		}
	}
	if at := slices.IndexFunc(r.missing, func(s source) bool { return o.meets(s.when) }); at >= 0 {
		value := cmp.Or(o.lookUp(r.missing[at].field), any(r.missing[at].value))
		missing[plainName(r.fields[0])] = field{r.fields[0], value, true}
	}
}

func (o *Object) isMissing(value any) bool {
	return isEmpty(value) && (o.format.emptyIsMissing || textOf(value) != "[]")
}

// meets reports whether other fields say what a row asks for.
func (o *Object) meets(all []condition) bool {
	return !slices.ContainsFunc(all, func(c condition) bool {
		value := o.lookUp(c.field)
		if len(c.values) == 0 {
			return isOn(value) == c.not
		}
		return slices.ContainsFunc(words(value), func(word string) bool { return matches(c.values, word) }) == c.not
	})
}

// follow does with a field what its row says.
func (o *Object) follow(r *row, f field) {
	if o.isMissing(f.value) || !o.meets(r.when) {
		return
	}

	n := Note{Field: f.path, Outcome: Carried}
	switch rule, value := rules[r.fields[0]], r.valueFor(f.value); {
	case r.star && rule == nil: // code looks at it elsewhere
	case r.star:
		rule(o, &n, f.value)
	case r.verb != "" && r.changesNothing(f.value), value == nil:
	case r.verb == "refused":
		o.refuse("%s", r.text)
	case r.verb == "nothing":
		n.become(LeftOut, "%s", r.text)
	default:
		for _, member := range r.codes {
			o.set(member, &n, value)
			o.drop(member, r.without...)
		}
		if r.decide && isOn(f.value) {
			n.become(Changed, "%s", r.text)
		}
	}

	n.Minor = n.Minor || r.minor && n.Outcome != Carried
	n.Decide = n.Decide || r.decide && n.Outcome != Carried || n.Outcome == LeftOut && weighty().MatchString(n.member)
	switch text := textOf(f.value); {
	case f.unsaid && (n.Outcome == Carried || n.Minor): // nothing is lost
		return
	case text == "on" || text == "true" || len(text) > 40 || strings.ContainsAny(text, "[,"):
	case f.unsaid:
		n.Detail += " (" + text + " by default)"
	case n.Decide:
		n.Detail += " (" + text + ")"
	}
	o.Notes = append(o.Notes, n)
}

// weighty matches the members without which logins are weaker or longer, or users are others.
var weighty = lazy.Regexp(`issuer|_ttl|max_age|require_|acr_|_providers|_encrypt|channel_logout|subject_type|sector_`)

// set gives a member a value, by its type.
func (o *Object) set(member string, n *Note, value any) {
	n.member = member
	p, _ := fields.Lookup(o.Ref.Kind, member)
	if list, isList := value.([]any); isList && !p.List && member != "jwks" {
		value = append(list, "")[0]
	}
	text := textOf(value)
	switch number := numberOf(value); {
	case member == "client_secret":
		o.takeSecret(n, text)
	case member == "jwks":
		o.takeKeys(n, value)
	case p.List:
		var out []string
		taken := map[string]bool{} // one item, such as Keycloak's "+", may stand for many
		for _, item := range words(value) {
			if taken[item] {
				continue
			}
			taken[item] = true
			if why := o.takeItem(member, item); why != "" {
				out = append(out, why)
			}
		}
		if len(out) > 0 {
			n.become(LeftOut, "%s", strings.Join(out, "; "))
		}
	case p.Type == store.TypeBoolean:
		o.members[member] = isOn(value) || o.members[member] == true // of several fields one is enough
	case p.Type == store.TypeDuration:
		o.setLifetime(member, n, value)
	case p.Type == store.TypeInteger && json.Valid([]byte(number)):
		o.members[member] = json.Number(number)
	case p.Type != store.TypeString:
		o.members[member] = value
	case member == "id_token_signed_response_alg" && text == "none",
		strings.HasSuffix(member, "_signed_response_alg") && strings.HasPrefix(text, "HS"):
		n.become(Changed, "this is signed with the key of the tenant: the application has to accept its algorithm")
	case strings.HasSuffix(member, "_alg") && text == "none", text == "any", text == "": // any is of Keycloak
	case template().MatchString(text) && member != "client_id": // which is refused
		n.become(LeftOut, "is a placeholder")
	case member == "default_language":
		o.members[member] = strings.ReplaceAll(text, "_", "-")
	default:
		o.members[member] = text
	}
}

// setLifetime takes a lifetime. Where the export has several for one member, the shortest counts.
func (o *Object) setLifetime(member string, n *Note, value any) {
	ttl, err := lifetime(n.Field, value)
	before, _ := o.members[member].(store.Duration)
	switch {
	case err != nil:
		n.become(LeftOut, "%v", err)
	case ttl < 0:
		n.become(Changed, "such tokens had no end of their own, and here they have one")
	case ttl == 0 || ttl == before: // 0 is as without it
	case before != 0:
		o.members[member] = min(before, ttl)
		n.Minor = before < ttl && (n.Minor || n.Outcome == Carried)
		n.become(Changed, "there is one %s here; of several the shortest is taken, %s", member, min(before, ttl))
	default:
		o.members[member] = ttl
	}
}
