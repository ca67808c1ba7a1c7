package loginrules

import (
	"crypto/sha256"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"
	"unicode"

	"github.com/cpctl/cpctl/internal/base/claims"
	"github.com/cpctl/cpctl/pkg/reader"
)

// facts is the [evidence] in an access token: a short hash for each question about the user whose answer is
// yes. Rules only test for equality, so the hashes also answer the questions of rules that are written later.
//
// The key differs for each token, and comes from the tenant's UID, which clients do not know. Only privacy
// depends on it, because the token is signed. With maxFacts facts, as many subgroups, and 2,000 values in the
// rules, about one token in a million gets a wrong answer.
type facts struct {
	key  [16]byte
	tags string // sorted, tagSize bytes each
}

const (
	tagSize = 5

	// maxFacts does not count the facts of the kind factSubgroup, because that would halve the number of groups that a
	// user can have. They are still bounded, because each is the last segment of a path that does count.
	maxFacts = 320
)

// The kinds of facts.
const (
	factHas       = 'h' // the value satisfies allow and deny rules
	factMentions  = 'm' // the value satisfies only deny rules
	factSubgroup  = 'g' // a path has the value as a later segment; unlike factMentions, it never satisfies a rule for /VALUE
	factTruncated = 't' // the upstream left the claim out
	factPartial   = 'p' // see ClaimPartial
	factPresent   = 'c' // the user has the claim; only together with factPartial
	factVerified  = 'v' // the email address is verified
	factSurvived  = 's' // the session is newer than the revocation with this ID
	factOrigin    = 'o' // the login's upstream and subject prefix
)

func newFacts(t *reader.Tenant, tokenID string, tags []byte) *facts {
	key := sha256.Sum256([]byte("facts " + t.UID + " " + tokenID))
	return &facts{key: [16]byte(key[:]), tags: string(tags)}
}

func (f *facts) tag(kind byte, name, value string) [tagSize]byte {
	if name == "email" && kind == factHas {
		value = lowerASCII(value)
	} else if name == "email" {
		value = fold(value)
	}
	text := make([]byte, 0, 128)
	text = append(text, f.key[:]...)
	text = append(text, kind)
	text = strconv.AppendInt(text, int64(len(name)), 10) // so that a name cannot run into its value
	text = append(text, ' ')
	text = append(text, name...)
	text = append(text, value...)
	sum := sha256.Sum256(text)
	return [tagSize]byte(sum[:])
}

func (f *facts) contains(kind byte, name, value string) bool {
	tag := f.tag(kind, name, value)
	_, found := sort.Find(len(f.tags)/tagSize, func(i int) int {
		return strings.Compare(string(tag[:]), f.tags[i*tagSize:][:tagSize])
	})
	return found
}

func (f *facts) has(name, want string) bool { return f.contains(factHas, name, want) }

func (f *facts) mentions(name, want string) bool {
	return f.contains(factMentions, name, want) || f.has(name, want)
}

func (f *facts) hasSubgroup(name, want string) bool { return f.contains(factSubgroup, name, want) }

func (f *facts) isTruncated(name string) bool { return f.contains(factTruncated, name, "") }
func (f *facts) hasTruncatedClaims() bool     { return f.isTruncated("") }
func (f *facts) emailVerified() bool          { return f.contains(factVerified, "", "") }
func (f *facts) describe(string) string       { return "" }

func (f *facts) isUnknown(name string) bool {
	return f.contains(factPartial, "", "") && !f.contains(factPresent, name, "")
}

// fold returns the same text for strings that are equal according to [strings.EqualFold].
func fold(s string) string {
	return strings.Map(func(r rune) rune {
		for unicode.SimpleFold(r) > r {
			r = unicode.SimpleFold(r)
		}
		return unicode.SimpleFold(r) // the smallest of the equivalent runes
	}, s)
}

// encodeFacts returns the tags of a user whose session the tenant accepts, or nil if there are too many.
func encodeFacts(t *reader.Tenant, tokenID string, user User) []byte {
	f, tags, counted := newFacts(t, tokenID, nil), map[string]bool{}, 0
	add := func(kind byte, name, value string) {
		if counted > maxFacts {
			return
		}
		tag := f.tag(kind, name, value)
		if kind != factSubgroup && !tags[string(tag[:])] {
			counted++
		}
		tags[string(tag[:])] = true
	}
	c := newClaimEvidence(t.Login, user)
	names := appendNames(appendNames(nil, "", c.Claims), "", c.overridden())
	if len(names) > maxFacts {
		return nil
	}
	for _, name := range names {
		c.addFacts(name, add)
	}

	if c.hasTruncatedClaims() {
		add(factTruncated, "", "")
		for _, name := range slices.AppendSeq([]string{"groups"}, maps.Keys(c.elsewhere())) {
			if c.isTruncated(name) {
				add(factTruncated, name, "")
			}
		}
	}
	if c.isPartial() {
		add(factPartial, "", "")
	}
	if c.emailVerified() {
		add(factVerified, "", "")
	}
	for _, id := range MatchingRevocations(t.Login, user) { // the tenant accepts the session in spite of these
		add(factSurvived, "", id)
	}
	add(factOrigin, t.Login.Upstream, t.Login.Subject(""))
	if counted > maxFacts {
		return nil
	}
	return []byte(strings.Join(slices.Sorted(maps.Keys(tags)), ""))
}

// addFacts calls add for each value with which a rule about the named claim can match.
func (c claimEvidence) addFacts(name string, add func(kind byte, name, value string)) {
	values, allowed := c.Claims.Lookup(name), map[string]bool{}
	if len(values) == 1 { // see claims.Set.Has
		for _, text := range claims.Texts(values[0]) {
			if text != "" {
				add(factHas, name, text)
				allowed[text] = name != "email" // which deny rules match in more spellings
			}
		}
	}
	if c.isPartial() && len(values) > 0 {
		add(factPresent, name, "")
	}
	containsText(append(values, c.overridden().Lookup(name)...), func(text string) bool {
		for group := text; group != ""; group = parentGroup(group) {
			if !allowed[group] {
				add(factMentions, name, group)
			}
		}
		if isGroupClaim(name) {
			for _, subgroup := range subgroupNames(text) {
				add(factSubgroup, name, subgroup)
			}
		}
		return false
	})
}

// parentGroup returns "/eng" for "/eng/backend", and "" if there is no parent.
func parentGroup(group string) string {
	if group[0] != '/' {
		return ""
	}
	return group[:strings.LastIndexByte(group, '/')]
}

// appendNames appends every name by which a rule can refer to a part of an object. It may stop after maxFacts.
func appendNames(names []string, prefix string, object map[string]any) []string {
	for key, value := range object {
		names = append(names, prefix+key)
		if nested, ok := value.(map[string]any); ok && len(names) <= maxFacts {
			names = appendNames(appendNames(names, prefix+key+".", nested), prefix+key+"/", nested)
		}
	}
	return names
}
