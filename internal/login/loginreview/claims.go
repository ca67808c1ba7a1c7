package loginreview

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/cpctl/cpctl/internal/login/loginrules"
	"github.com/cpctl/cpctl/pkg/store"
)

// Rules and revocations compare text literally. This file recognizes text that was meant as a pattern, or
// was pasted from a mail program, a spreadsheet or a chat, and so matches nobody.

// IsPattern reports whether a rule has a value that is probably meant as a pattern, such as
// *@partner.example.
func IsPattern(rule loginrules.Rule) bool {
	for name, value := range rule {
		if strings.Contains(value, "*") || (name == "email" && strings.HasPrefix(value, "@")) {
			return true
		}
	}
	return false
}

// Mismatch returns why a deny rule or a session revocation probably matches nobody, or "".
func Mismatch(login *store.Login, rule loginrules.Rule) string {
	// Some SSOs have a "|" in their own IDs, so this is only a guess.
	if sub, prefix := rule["sub"], subjectPrefix(login); strings.Contains(sub, "|") && prefix != "" && upstreamOf(login) != "" && userID(login, sub) == sub {
		return "the tenant's subjects start with " + prefix
	}
	for _, name := range slices.Sorted(maps.Keys(rule)) {
		if reason := claimError(name, rule[name]); reason != "" {
			return reason
		}
	}
	return ""
}

// CheckRevocation returns an error if a new session revocation has a pattern or a pasted email address. An
// SSO may send any other text, even as an email address, so [Compare] merely warns about it.
func CheckRevocation(slug string, claims loginrules.Rule) error {
	if IsPattern(claims) {
		return store.Errorf(store.CodeInvalid, "%s would match only that exact text, because claims have no wildcards", Rules(claims)).
			WithHint("name each person or a group, or end all sessions with --all")
	}
	names := slices.Sorted(maps.Keys(claims))
	for _, name := range names {
		reason := claimError(name, claims[name])
		plausible := reason == "" || (name == "email" && !isPasted(claims[name]))
		if plausible || !strings.EqualFold(visible(name), "email") {
			continue
		}
		var commands []string
		for _, address := range addressesIn(claims[name]) {
			command := fmt.Sprintf("cpctl session revoke -t %s --claim %s", store.ShellWord(slug), store.ShellWord("email="+address))
			for _, other := range names {
				if other != name {
					command += " --claim " + store.ShellWord(other+"="+claims[other])
				}
			}
			commands = append(commands, command)
		}
		return store.Errorf(store.CodeInvalid, "%s would end no session, because %s; nothing was changed", Rules(loginrules.Rule{name: claims[name]}), reason).
			WithHint("%s", cmp.Or(strings.Join(commands, "\n"), "pass one address, such as email=ana@acme.example, or use the claim sub"))
	}
	return nil
}

// taggedUser matches a user name with a tag, such as ci[bot]@. Its brackets do not enclose an address.
var taggedUser = regexp.MustCompile(`^([^@\[\]()]+)[\[(](\w+)[\])]([^@\[\]()]*@)`)

// isPasted reports whether an email claim has spaces, quotes or separators, or text around an address.
func isPasted(value string) bool {
	value = taggedUser.ReplaceAllString(value, "$1$2$3")
	addresses := addressesIn(value)
	surrounded := len(addresses) > 0 && addresses[0] != value
	decorated := strings.ContainsAny(value, quotes+",;`") || strings.HasPrefix(value, "'") || strings.HasPrefix(value, "mailto:")
	return surrounded || decorated || visible(value) != value || strings.ContainsFunc(value, unicode.IsSpace)
}

// quotes are the characters that mail programs and word processors put around a value.
const quotes = `"<>“”„‘’«»`

// claimError returns why an SSO probably does not send a claim in this form, or "".
func claimError(name, value string) string {
	lower := strings.ToLower(name)
	isList := strings.ContainsAny(value, ",;") && !strings.Contains(value, "=") // an LDAP name has commas
	switch {
	case visible(name+value) != name+value:
		return "it has an invisible character"
	case name != lower && slices.Contains([]string{"email", "sub", "groups"}, lower):
		return "the claim's name is " + lower + ", in lowercase"
	case name == "email" && !slices.Equal(addressesIn(value), []string{value}):
		return "the value is not one plain email address"
	case strings.ContainsAny(value, quotes) || strings.HasPrefix(value, "mailto:") || isList:
		return "quotes, brackets, separators and mailto: count as part of the value"
	}
	return ""
}

// visible removes the characters that have no width, such as a byte order mark.
func visible(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cf, unicode.Cc, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point) && !unicode.IsSpace(r) {
			return -1
		}
		return r
	}, s)
}

// addressesIn returns the email addresses in pasted text.
func addressesIn(text string) (addresses []string) {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,;:<>()[]"“”„«»`, r) }
	text = strings.NewReplacer("‘", "'", "’", "'").Replace(visible(text)) // an address may have an apostrophe
	for _, word := range strings.FieldsFunc(text, isSeparator) {
		local, domain, _ := strings.Cut(strings.TrimLeft(word, "'`"), "@")
		domain, _, _ = strings.Cut(domain, "?") // the query of a mailto: link
		domain = strings.TrimRightFunc(domain, func(r rune) bool { return unicode.IsPunct(r) || unicode.IsSymbol(r) })
		address := local + "@" + domain
		if local != "" && domain != "" && !strings.Contains(domain, "@") && !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}
