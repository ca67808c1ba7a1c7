package store

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
	"uuid"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/lazy"
)

// Limits shared by several kinds of document. Characters are counted as runes.
const (
	maxTitle       = 200  // characters of a display name or client name
	maxDescription = 1000 // characters
	maxManagedBy   = 128  // characters
	maxContacts    = 20
	maxContact     = 254 // characters
	maxLabels      = 32
	maxLabel       = 63 // characters in a key or value
	maxAnnotations = 64
	maxAnnotation  = 4096 // characters in an annotation's value; its key may have up to 128
)

var (
	labelPattern = lazy.Regexp(`^[A-Za-z0-9](?:[A-Za-z0-9._/-]*[A-Za-z0-9])?$`)
	actorPattern = lazy.Regexp(`^(?:system|unix/[0-9]{1,10}|(?:node|admin|operator|reader|verifier|registrar)/[!-~]{1,128})$`)
)

func contains(list []string, s string) bool { return slices.Contains(list, s) }

// checkEqual records an error if got differs from want.
func checkEqual(path, got, want string, errs *fieldErrors) {
	if got != want {
		errs.add(path, "must be %s, not %s", quote(want), quote(got))
	}
}

// checkHeader validates format_version and kind, the first fields of every document.
func checkHeader(format, kind string, ref Ref, errs *fieldErrors) {
	checkEqual("format_version", format, FormatVersion, errs)
	checkEqual("kind", kind, ref.Kind, errs)
}

// checkOneOf records an error if got is not an allowed value.
func checkOneOf(path, got string, allowed []string, errs *fieldErrors) {
	if !contains(allowed, got) {
		errs.add(path, "invalid value %s: must be one of %s%s",
			quote(got), strings.Join(allowed, ", "), didYouMean(got, allowed))
	}
}

// checkText checks that s has at most maxLen characters and no control characters.
func checkText(path, s string, maxLen int, errs *fieldErrors) {
	if n := utf8.RuneCountInString(s); n > maxLen {
		errs.add(path, "has %d characters; at most %d are allowed", n, maxLen)
	}
	if r, bad := firstControlChar(s, false); bad {
		errs.add(path, "must not contain the control character U+%04X", r)
	}
}

// checkList checks that a list has at most maxItems items and no duplicates, and validates each
// item with check.
func checkList(path string, items []string, maxItems int, errs *fieldErrors, check func(string) error) {
	if len(items) > maxItems {
		errs.add(path, "has %d items; at most %d are allowed", len(items), maxItems)
		return
	}

	var seen map[string]bool // used only for long lists, where a linear search would be slow
	if len(items) > 16 {
		seen = make(map[string]bool, len(items))
	}
	for i, s := range items {
		err := check(s)
		duplicate := seen[s]
		if seen == nil {
			duplicate = contains(items[:i], s)
		} else {
			seen[s] = true
		}
		if duplicate {
			err = fmt.Errorf("%s is listed more than once", quote(s))
		}
		if err != nil {
			errs.addErr(path+"["+strconv.Itoa(i)+"]", err)
		}
	}
}

// choiceCheck returns a check for checkList that accepts the allowed values.
func choiceCheck(allowed []string) func(string) error {
	return func(s string) error {
		if contains(allowed, s) {
			return nil
		}
		return fmt.Errorf("%s must be one of %s%s", quote(s), strings.Join(allowed, ", "), didYouMean(s, allowed))
	}
}

// lengthCheck returns a check for [checkList] that accepts 1 to maxLen characters with no leading
// or trailing white space.
func lengthCheck(maxLen int) func(string) error {
	return func(s string) error {
		if n := utf8.RuneCountInString(s); n < 1 || n > maxLen || strings.TrimSpace(s) != s {
			return fmt.Errorf("must be 1 to %d characters with no leading or trailing spaces", maxLen)
		}
		return nil
	}
}

// checkLabelsAndAnnotations validates the keys and values of both maps. A label key must not
// contain "=" or end in "-", because the command line sets a label with "k=v" and removes it with
// "k-".
func checkLabelsAndAnnotations(labels, annotations map[string]string, errs *fieldErrors) {
	if len(labels) > maxLabels {
		errs.add("labels", "has %d labels; at most %d are allowed", len(labels), maxLabels)
	}
	if len(annotations) > maxAnnotations {
		errs.add("annotations", "has %d annotations; at most %d are allowed", len(annotations), maxAnnotations)
	}
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		at := jsontree.PathTo("labels", k).String()
		if len(k) > maxLabel || !labelPattern().MatchString(k) {
			errs.add(at,
				`key must be 1 to %d letters, digits, ".", "_", "/" or "-", and start and end with a letter or digit`,
				maxLabel)
		}
		if n := utf8.RuneCountInString(labels[k]); n > maxLabel {
			errs.add(at, "has %d characters; at most %d are allowed", n, maxLabel)
		}
	}

	for _, k := range slices.Sorted(maps.Keys(annotations)) {
		at := jsontree.PathTo("annotations", k).String()
		if len(k) > 2*maxLabel+2 || !labelPattern().MatchString(k) {
			errs.add(at,
				`key must be 1 to %d letters, digits, ".", "_", "/" or "-", and start and end with a letter or digit`,
				2*maxLabel+2)
		}
		if n := utf8.RuneCountInString(annotations[k]); n > maxAnnotation {
			errs.add(at, "has %d characters; at most %d are allowed", n, maxAnnotation)
		}
	}
}

// checkUID checks that uid is a UUIDv7 in the standard lowercase form.
func checkUID(uid string, errs *fieldErrors) {
	id, err := uuid.Parse(uid)
	canonical := err == nil && id.String() == uid
	isV7 := id[6]>>4 == 7 && id[8]>>6 == 0b10 // the version and the variant, RFC 9562 section 5.7
	if !canonical || !isV7 {
		errs.add("uid", "must be a lowercase UUIDv7")
	}
}

// check validates the server-set fields.
func (m *Meta) check(errs *fieldErrors) {
	if m.CreateRevision > m.Revision {
		errs.add("create_revision", "must not be greater than revision")
	}
	if m.CreatedAt > m.UpdatedAt {
		errs.add("created_at", "must not be later than updated_at")
	}
	if !actorPattern().MatchString(m.UpdatedBy) {
		errs.add("updated_by", `must be "system", "unix/UID" or "ROLE/NAME"`)
	}
}
