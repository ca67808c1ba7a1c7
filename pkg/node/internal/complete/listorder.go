package complete

import "slices"

// inOrderOf reorders the proposed list of each pair to match the current list, if both have the
// same elements, so that the documents compare equal. Use it only for lists whose order does not
// matter.
func inOrderOf(pairs ...listPair) {
	for _, p := range pairs {
		if slices.Equal(slices.Sorted(slices.Values(p.current)), slices.Sorted(slices.Values(*p.next))) {
			*p.next = p.current
		}
	}
}

// listPair holds the current and the proposed value of a list field.
type listPair struct {
	current []string
	next    *[]string
}
