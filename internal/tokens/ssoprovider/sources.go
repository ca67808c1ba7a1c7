package ssoprovider

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/reader"
)

// sources has a user's claims by where they came from. The Set of a source that did not answer is nil.
type sources struct {
	IDToken  exactClaims `json:"id_token"`
	Userinfo exactClaims `json:"userinfo"`
}

// loginClaims describe how the user authenticated, so a recheck does not change them.
var loginClaims = []string{"auth_time", "acr", "amr"}

// update replaces the sources that answered a recheck, of which there must be one, and returns the claims that
// replace previous. If a rule of the login names a claim that only the silent source had, it also returns that name.
// If a rule names a list that the ID token cannot supply in place of userinfo, it returns that name and changes nothing.
func (s *sources) update(fresh sources, previous claims.Set, login *reader.Login) (user claims.Set, unconfirmed string) {
	if fresh.Userinfo.Set == nil {
		if name := namedClaim(login, uncoveredLists(s.Userinfo.Set, s.IDToken.Set, fresh.IDToken.Set)); name != "" {
			return previous, name
		}
	}
	if fresh.IDToken.Set != nil && fresh.Userinfo.Set != nil {
		*s = fresh
		user = mergeClaims(s.IDToken.Set, s.Userinfo.Set)
	} else {
		answered, silent, answer := &s.IDToken.Set, &s.Userinfo.Set, fresh.IDToken.Set
		if answer == nil {
			answered, silent, answer = silent, answered, fresh.Userinfo.Set
			delete(answer, "xms_edov") // see mergeClaims
		}
		// An upstream may omit a claim that has become empty, so the earlier answer counts too. But a renewed
		// ID token may also omit the profile, such as the email address, and leave it to userinfo.
		earlier := maps.Clone(*answered)
		if fresh.IDToken.Set != nil {
			maps.DeleteFunc(earlier, func(_ string, value any) bool { return isScalar(value) })
		}
		*silent, *answered = without(without(*silent, earlier), answer), answer
		if email := answer.Text("email"); email != "" && email != previous.Text("email") {
			delete(*silent, "email_verified")
			delete(*silent, "xms_edov")
		}
		user, unconfirmed = mergeClaims(filledIn(answer, *silent), nil), namedClaim(login, *silent)
	}
	for _, name := range loginClaims {
		if delete(user, name); previous[name] != nil {
			user[name] = previous[name]
		}
	}
	return user, unconfirmed
}

// uncoveredLists returns the lists in info, including those of nested objects, for which a new ID token cannot stand
// in: it lacks the list, or info has an item that is in neither ID token. An item that only the old one has was removed.
func uncoveredLists(info, oldID, newID map[string]any) map[string]any {
	uncovered := map[string]any{}
	for name, value := range info {
		switch value := value.(type) {
		case map[string]any:
			oldObject, _ := oldID[name].(map[string]any)
			newObject, _ := newID[name].(map[string]any)
			if nested := uncoveredLists(value, oldObject, newObject); len(nested) > 0 {
				uncovered[name] = nested
			}
		case []any:
			oldList, _ := oldID[name].([]any)
			newList, ok := newID[name].([]any)
			if known := joinLists(oldList, newList); !ok || len(joinLists(known, value)) > len(known) {
				uncovered[name] = value
			}
		}
	}
	return uncovered
}

func isScalar(value any) bool {
	switch value.(type) {
	case []any, map[string]any:
		return false
	}
	return true
}

// namedClaim returns one of the given claims that a rule of the login names and that can change, or "".
func namedClaim(login *reader.Login, set claims.Set) string {
	rules := slices.Concat(login.Allow, login.Deny)
	for _, restriction := range login.Restrict {
		rules = append(rules, restriction.Allow...)
	}
	for _, rule := range rules {
		for name := range rule {
			isConstant := name == "iss" || name == "aud" || slices.Contains(loginClaims, name)
			if !isConstant && len(set.Lookup(name)) > 0 {
				return name
			}
		}
	}
	return ""
}

// without returns the fields of object that other lacks, including those of nested objects.
func without(object, other map[string]any) map[string]any {
	rest := map[string]any{}
	for name, value := range object {
		nested, isObject := value.(map[string]any)
		if otherNested, ok := other[name].(map[string]any); ok && isObject {
			if value := without(nested, otherNested); len(value) > 0 {
				rest[name] = value
			}
		} else if other[name] == nil && value != nil {
			rest[name] = value
		}
	}
	return rest
}

// filledIn returns object together with the fields that [without] has left of another.
func filledIn(object, rest map[string]any) map[string]any {
	all := maps.Clone(object)
	for name, value := range rest {
		if nested, ok := object[name].(map[string]any); ok {
			restNested, _ := value.(map[string]any)
			value = filledIn(nested, restNested)
		}
		all[name] = value
	}
	return all
}

// mergeClaims combines the claims of the ID token and the userinfo endpoint. Two lists are joined, and
// otherwise the ID token takes precedence. What it overrides is kept for the deny rules.
func mergeClaims(idToken, info claims.Set) claims.Set {
	idToken, info = maps.Clone(idToken), maps.Clone(info)

	// email_verified applies only to the address that it came with.
	if idToken.Text("email") == "" {
		delete(idToken, "email")
		delete(idToken, "email_verified")
	} else if idToken.Text("email") != info.Text("email") {
		delete(info, "email_verified")
	}
	for _, name := range loginClaims { // only the ID token describes this login
		delete(info, name)
	}

	// Instead of email_verified, Entra ID can report that the owner of the address's domain is verified.
	ownerVerified := slices.Contains([]string{"true", "1"}, strings.ToLower(idToken.Text("xms_edov")))
	if ownerVerified && idToken["email"] != nil && idToken["email_verified"] == nil && info["email_verified"] == nil {
		idToken["email_verified"] = true
	}

	overridden := map[string]any{}
	for name, value := range info {
		list, isList := idToken[name].([]any)
		if idToken[name] == nil {
			idToken[name] = value
		} else if more, ok := value.([]any); ok && isList {
			idToken[name] = joinLists(list, more)
		} else if value != nil && !reflect.DeepEqual(idToken[name], value) {
			overridden[name] = value
		}
	}
	if len(overridden) > 0 {
		idToken[loginrules.ClaimOverridden] = overridden
	}
	maps.DeleteFunc(idToken, func(_ string, value any) bool { return value == nil })
	return idToken
}

// joinLists returns list and the items of more that it lacks. A user can have thousands of groups.
func joinLists(list, more []any) []any {
	encode := func(item any) string {
		text, _ := json.Marshal(item) // it was decoded from JSON
		return string(text)
	}
	known := make(map[string]bool, len(list))
	for _, item := range list {
		known[encode(item)] = true
	}
	return slices.Concat(list, slices.DeleteFunc(slices.Clone(more), func(item any) bool { return known[encode(item)] }))
}

// exactClaims decodes claims without rounding large numbers.
type exactClaims struct{ claims.Set }

func (c *exactClaims) UnmarshalJSON(payload []byte) (err error) {
	c.Set, err = claims.Parse(payload)
	return err
}

func (c exactClaims) MarshalJSON() ([]byte, error) { return json.Marshal(c.Set) }
