package applier

import "github.com/cpctl/cpctl/pkg/mutation"

// recordAnswer applies sys.answer. The mutation changes no document. Its purpose is to store an
// outcome in the request table under the command's ID, so that retries get the same outcome.
func (ch *change) recordAnswer(a mutation.Answered) error {
	if a.Refusal != nil {
		return a.Refusal
	}
	return nil
}
