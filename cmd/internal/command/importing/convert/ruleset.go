package convert

import (
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/cpctl/cpctl/cmd/internal/command/importing/rules"
)

// format is a [rules.Format] with indexes for its rules.
type format struct {
	*rules.Format
	server, client, scope *ruleSet
}

var formats = sync.OnceValue(func() (all []*format) {
	for _, f := range rules.Formats() {
		all = append(all, &format{f, newRuleSet(f.Server), newRuleSet(f.Client), newRuleSet(f.Scope)})
	}
	return all
})

// Formats returns the names of the supported formats.
func Formats() (names []string) {
	for _, f := range rules.Formats() {
		names = append(names, f.Name)
	}
	return slices.Compact(names)
}

// ruleSet holds the rules for one kind of object. Unless noted, its maps are keyed by normalized name.
type ruleSet struct {
	rules []rules.Rule
	// fields has every field with a rule, and parents has the objects that contain those fields.
	fields, parents map[string]bool
	// topLevel has the first path segment of every field, and spellings has the same segments
	// exactly as the server spells them.
	topLevel, spellings map[string]bool
	// ids has the top-level fields that provide the client ID.
	ids map[string]bool
	// restrictions has the rules that report a field as a decision.
	restrictions map[string]*rules.Rule
}

func newRuleSet(all []rules.Rule) *ruleSet {
	s := &ruleSet{
		rules: all, fields: map[string]bool{}, parents: map[string]bool{},
		topLevel: map[string]bool{}, spellings: map[string]bool{}, ids: map[string]bool{},
		restrictions: map[string]*rules.Rule{},
	}
	for i, r := range all {
		for _, name := range r.Names() {
			s.fields[normalize(name)] = true
			if r.Action == rules.Drop && r.Severity == rules.Decision {
				s.restrictions[normalize(name)] = &all[i]
			}
			for dot := strings.LastIndexByte(name, '.'); dot > 0; dot = strings.LastIndexByte(name, '.') {
				name = name[:dot]
				s.parents[normalize(name)] = true
			}
			s.topLevel[normalize(name)] = true
			s.spellings[name] = true
			if slices.Contains(r.To, "client_id") {
				s.ids[normalize(name)] = true
			}
		}
	}
	return s
}

// covers reports whether a field, one of its parents or one of its children has a rule.
func (s *ruleSet) covers(name string) bool {
	for end := len(name); end > 0; end = strings.LastIndexByte(name[:end], '.') {
		if s.fields[name[:end]] {
			return true
		}
	}
	return s.parents[name]
}

// isSwitch reports whether a rule's field only turns something on, so that its value is never written.
func (s *ruleSet) isSwitch(r *rules.Rule) bool {
	return r.Value != "" && !slices.ContainsFunc(s.rules, func(other rules.Rule) bool {
		return other.Field == r.Field && other.To != nil && other.Value == ""
	})
}

// matters reports whether a value restricts access or, if the field is not a restriction, is on.
func (s *ruleSet) matters(path string, value any) bool {
	if r := s.restrictions[normalize(path)]; r != nil {
		return !isEmpty(value) && !isHarmless(r, value)
	}
	return isOn(value)
}

// wildcardRule returns the first rule, such as otpPolicy*, that matches a field, or nil.
func (s *ruleSet) wildcardRule(name string) *rules.Rule {
	for i, r := range s.rules {
		if strings.HasSuffix(r.Field, "*") && matchesAny([]string{normalize(r.Field)}, name) {
			return &s.rules[i]
		}
	}
	return nil
}

var separators = strings.NewReplacer("-", "", "_", "")

// normalize returns a field name in lowercase, without dashes and underscores.
func normalize(name string) string { return separators.Replace(strings.ToLower(name)) }

// matchesAny reports whether s matches one of the patterns, in the syntax of [path.Match].
func matchesAny(patterns []string, s string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matched, _ := path.Match(pattern, s)
		return matched
	})
}
