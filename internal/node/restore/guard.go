package restore

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/login/loginreview"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// changeTo returns the change that gives the documents at paths their content in target.
func changeTo(target, live *store.Image, paths []string, now store.Time) loginreview.Change {
	change := loginreview.Change{Before: live, Restore: true, Now: now}
	for _, path := range paths {
		doc := mutation.StageDoc{Path: path}
		if is := target.Get(path); is != nil {
			doc.Bytes = is.Bytes
		}
		change.Docs = append(change.Docs, doc)
	}
	return change
}

// lockouts are the findings for which the guard refuses a restore.
type lockouts []loginreview.Finding

// fingerprint identifies the lockouts, so that a caller can confirm exactly those. It is empty if there are none.
func (l lockouts) fingerprint() string {
	if len(l) == 0 {
		return ""
	}
	lines := make([]string, len(l))
	for i, f := range l {
		lines[i] = f.String()
	}
	slices.Sort(lines)
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%q", lines)))
}

// checkConcurrent refuses the restore if it would lift a lockout that was made during the upload. The parameter
// change reverts the concurrent writes.
func (u *upload) checkConcurrent(change loginreview.Change) error {
	if u.guard == nil {
		return nil
	}
	findings, err := loginreview.Compare(change)
	if err != nil {
		return err
	}
	isConfirmed := func(f loginreview.Finding) bool {
		return slices.ContainsFunc(u.confirmed, func(other loginreview.Finding) bool { return other.String() == f.String() })
	}
	return u.guard.Check(change, slices.DeleteFunc(findings, isConfirmed))
}
