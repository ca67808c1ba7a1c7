package fields

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/errtext"
	"github.com/cpctl/cpctl/pkg/store"
)

// SuggestNames completes an error about a document of a kind: where it says that a field is
// unknown and has no suggestion, it gets the field that was probably meant. Other errors
// come back as they are.
func SuggestNames(kind string, err error) error {
	var typed *store.Error
	if !errors.As(err, &typed) || typed != err {
		return err
	}

	faults := slices.Clone(typed.Fields)
	for i, f := range faults {
		if !errtext.NeedsFieldSuggestion(f.Message) {
			continue
		}
		if near := Suggest(kind, f.Path); near != "" && near != f.Path { // an older server may not have the field yet
			faults[i].Message = fmt.Sprintf("%s (%s %q?)", errtext.UnknownField, errtext.DidYouMean, near)
		}
	}

	better := *typed
	better.Fields = faults
	return &better
}
