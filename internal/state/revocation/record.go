package revocation

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/base/kinds"
	"github.com/cpctl/cpctl/pkg/store"
)

// Level is the lowest cluster level that keeps a revocation record.
const Level = 4

// MaxEntries is the maximum number of entries in the revocation record. When it is exceeded, a
// tenth of the entries are evicted.
const MaxEntries = 100_000

// The record has one document per entry, at system/revoked/SUBJECT/CREDENTIAL.json. Both path
// elements are digests. The subject identifies a client or a key, so a lookup is one prefix scan.
const (
	// Prefix is the path prefix of every document in the record.
	Prefix = "system/revoked"

	entriesPrefix = Prefix + "/"
	sizePath      = Prefix + ".json"
)

// size holds the counters of the revocation record: how many entries it has, and how many were
// evicted. It is stored as system/revoked.json.
type size struct {
	Entries int `json:"entries"`
	Evicted int `json:"evicted"`
}

// State is a readable cluster state: either a *store.Image or a *store.Tx.
type State interface {
	Get(path string) *store.Doc
	Scan(prefix string) iter.Seq[*store.Doc]
}

func digest(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:16])
}

func clientSubject(tenant, id string) string { return digest("client", tenant, id) }
func keySubject(thumbprint string) string    { return digest("key", thumbprint) }
func kidSubject(tenant, kid string) string   { return digest("kid", tenant, kid) }

// keySubjects returns the SUBJECT path elements under which the revocation of a tenant's key may be
// stored.
func keySubjects(tenant string, k *store.Key) []string {
	return []string{keySubject(Thumbprint(k)), kidSubject(tenant, k.KID)}
}

func (e Entry) subject() string {
	switch {
	case e.Kind != kindKey:
		return clientSubject(e.Tenant, e.Client)
	case e.Thumbprint == "":
		return kidSubject(e.Tenant, e.ID)
	}
	return keySubject(e.Thumbprint)
}

func (e Entry) path() string {
	credential := digest(e.Kind, e.Tenant, e.Hash, e.Mark)
	if e.VerifyOnly {
		credential = digest(e.Kind, e.Tenant, "verify only")
	}
	return entriesPrefix + e.subject() + "/" + credential + ".json"
}

// recorded returns the record's entries for the given subjects.
func recorded(state State, subjects ...string) []Entry {
	var entries []Entry
	for _, subject := range subjects {
		entries = append(entries, entriesBelow(state, entriesPrefix+subject+"/")...)
	}
	return entries
}

// Secrets returns the record's entries for client secrets, including those of deleted clients.
func Secrets(state State) []Entry {
	return slices.DeleteFunc(entriesBelow(state, entriesPrefix), func(e Entry) bool { return e.Kind != kindSecret })
}

func entriesBelow(state State, prefix string) []Entry {
	var entries []Entry
	for doc := range state.Scan(prefix) {
		var e Entry
		if json.Unmarshal(doc.Bytes, &e) == nil {
			entries = append(entries, e)
		}
	}
	return entries
}

// Evicted returns how many entries were ever evicted from the revocation record.
func Evicted(img *store.Image) int {
	var s size
	img.System(sizePath, &s)
	return s.Evicted
}

// Record adds entries to the revocation record. An existing entry keeps its time and actor.
func Record(tx *store.Tx, entries []Entry) error { return record(tx, entries, MaxEntries) }

func record(tx *store.Tx, entries []Entry, limit int) error {
	if len(entries) == 0 {
		return nil
	}

	var s size
	tx.System(sizePath, &s)
	for _, e := range entries {
		path := e.path()
		if tx.Get(path) != nil {
			continue
		}
		if err := tx.PutSystem(path, e); err != nil {
			return err
		}
		s.Entries++
	}

	if s.Entries > limit {
		keep := limit - limit/10
		for _, e := range byImportance(entriesBelow(tx, entriesPrefix))[keep:] {
			tx.DeleteSystem(e.path())
		}
		s = size{Entries: keep, Evicted: s.Evicted + s.Entries - keep}
	}
	return tx.PutSystem(sizePath, s)
}

// byImportance sorts entries from most to least important, so that eviction can drop them from the
// end. Revocations by operators come before expired secrets and revocations by self-registered
// clients. Within each of these two classes, the newest entry of every tenant and kind comes first,
// then the second newest, and so on. A tenant that fills the revocation record therefore evicts its
// own old entries, and its revoked secrets do not displace its revoked keys.
func byImportance(entries []Entry) []Entry {
	type group struct {
		class        int
		tenant, kind string
	}
	type ranked struct {
		Entry
		class, rank int
	}

	slices.SortStableFunc(entries, func(a, b Entry) int { return cmp.Compare(b.At, a.At) })
	newer := map[group]int{}
	all := make([]ranked, len(entries))
	for i, e := range entries {
		g := group{tenant: e.Tenant, kind: e.Kind}
		if selfService := strings.HasPrefix(e.By, "registrar/"); e.Expired || selfService {
			g.class = 1
		}
		all[i] = ranked{e, g.class, newer[g]}
		newer[g]++
	}

	slices.SortStableFunc(all, func(a, b ranked) int { return cmp.Or(a.class-b.class, a.rank-b.rank) })
	for i := range all {
		entries[i] = all[i].Entry
	}
	return entries
}

// Check returns an error if replacing a document would make a revoked credential valid again. The
// parameters old and next are the current and the new version. old may be nil. next.Head is not used.
func Check(state State, old, next *store.Doc, now store.Time) error {
	found, err := revived(state, old, next, now)
	if err != nil || len(found) == 0 {
		return err
	}

	ref, _ := store.ParsePath(next.Path) // cannot fail: revived already parsed the path
	kind := strings.ReplaceAll(found[0].Kind, "_", " ")
	withoutActor := Entry{Expired: found[0].Expired, At: found[0].At}
	return store.Errorf(store.CodeRefused, "%s would contain a %s that %s; nothing was changed",
		ref, kind, withoutActor.describe())
}

// Reinstate deletes the recorded revocations of the credentials that the new version of a document
// makes valid again, so that [Check] accepts that version.
func Reinstate(tx *store.Tx, old, next *store.Doc, now store.Time) error {
	found, err := revived(tx, old, next, now)
	if err != nil || len(found) == 0 {
		return err
	}

	var s size
	tx.System(sizePath, &s)
	for _, e := range found {
		if tx.Get(e.path()) != nil {
			tx.DeleteSystem(e.path())
			s.Entries--
		}
	}
	return tx.PutSystem(sizePath, s)
}

// revived returns the recorded revocations of credentials that are valid in the new version of a
// document but were not valid in the old version.
func revived(state State, old, next *store.Doc, now store.Time) ([]Entry, error) {
	if next == nil || state.Get(sizePath) == nil {
		return nil, nil
	}
	ref, err := store.ParsePath(next.Path)
	if err != nil {
		return nil, err
	}

	switch ref.Kind {
	case kinds.Client:
		entries := recorded(state, clientSubject(ref.Tenant, ref.Name))
		if len(entries) == 0 {
			return nil, nil
		}
		before, after, err := decodeBoth[store.Client](old, next)
		if err != nil {
			return nil, err
		}
		// Whether an existing secret has expired is for the leader to decide, so ignore it here.
		const ignoreExpiry = 0
		return slices.DeleteFunc(entries, func(e Entry) bool {
			becomesValid := !e.validIn(before, ignoreExpiry) && e.validIn(after, now)
			return !becomesValid
		}), nil

	case kinds.Keyset:
		before, after, err := decodeBoth[store.Keyset](old, next)
		if err != nil {
			return nil, err
		}
		var found []Entry
		for _, k := range after.All() {
			if k.State != store.KeyRevoked && !hasValidKey(before, k) {
				found = append(found, recorded(state, keySubjects(ref.Tenant, k)...)...)
			}
		}
		return slices.DeleteFunc(found, func(e Entry) bool { return !e.appliesTo(ref.Tenant) }), nil
	}
	return nil, nil
}

// validIn reports whether the client holds the entry's credential and that credential is still
// valid at now.
func (e Entry) validIn(c *store.Client, now store.Time) bool {
	if e.isToken(c.RegistrationTokenHash) && !c.TakenOver() {
		return true
	}
	return slices.ContainsFunc(c.Secrets, func(s store.Secret) bool { return e.isSecret(s) && !expired(s, now) })
}
