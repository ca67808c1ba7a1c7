package restore

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/cpctl/cpctl/internal/base/jsontree"
	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/internal/login/loginreview"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// changeTo returns the change that gives the documents at paths their content in target.
func changeTo(target, live *store.Image, paths []string) loginreview.Change {
	change := loginreview.Change{Before: live, Restore: true}
	for _, path := range paths {
		doc := mutation.StageDoc{Path: path}
		if is := target.Get(path); is != nil {
			doc.Bytes = is.Bytes
		}
		change.Docs = append(change.Docs, doc)
	}
	return change
}

// reviewAccess returns the findings of [loginreview.Compare], and one for each replaced secret whose
// expiry the restore would cancel.
func reviewAccess(change loginreview.Change, now store.Time) ([]loginreview.Finding, error) {
	var revived []loginreview.Finding
	for _, doc := range change.Docs {
		ref, err := store.ParsePath(doc.Path)
		current := change.Before.Get(doc.Path)
		if err != nil || ref.Kind != kinds.Client || current == nil || !bytes.Contains(current.Bytes, []byte(store.SecretRetiring)) {
			continue
		}
		for _, s := range secretsOf(current.Bytes) {
			isPermanent := func(other store.Secret) bool { return sameSecret(s, other) && other.ExpiresAt == 0 }
			if s.ExpiresAt > now && slices.ContainsFunc(secretsOf(doc.Bytes), isPermanent) {
				message := fmt.Sprintf("the replaced secret %s becomes active again, and no longer expires at %s", s.ID, s.ExpiresAt)
				revived = append(revived, loginreview.Finding{Kind: loginreview.GuardRemoved, Lockout: true, Object: ref, Message: message})
			}
		}
	}
	findings, err := loginreview.Compare(change)
	return append(revived, findings...), err
}

// secretsOf returns the secrets of a client, which may be nil.
func secretsOf(client []byte) (secrets []store.Secret) {
	_ = json.NewDecoder(bytes.NewReader(jsontree.Field(client, "secrets"))).Decode(&secrets) // an undecodable secret does not work
	return secrets
}

func sameSecret(a, b store.Secret) bool {
	return a.Hash == b.Hash || (a.Mark != "" && a.Mark == b.Mark)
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

// checkConcurrent refuses the restore if it would lift a lockout that was made during the upload. changed has the
// paths that other writers have changed.
func (u *upload) checkConcurrent(live *store.Image, changed []string) error {
	if u.guard == nil {
		return nil
	}
	change := changeTo(u.target, live, changed)
	findings, err := reviewAccess(change, u.restorer.now())
	if err != nil {
		return err
	}
	isConfirmed := func(f loginreview.Finding) bool {
		return slices.ContainsFunc(u.confirmed, func(other loginreview.Finding) bool { return other.String() == f.String() })
	}
	return u.guard.Check(change, slices.DeleteFunc(findings, isConfirmed))
}
