package applier

import (
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// sampleMutations returns a mutation of every kind. They come from the golden entries of package mutation,
// whose tests require one for each kind.
func sampleMutations(t testing.TB) map[mutation.Kind]mutation.Mutation {
	t.Helper()
	archive, err := txtar.ParseFile("../mutation/testdata/entries.txtar")
	require.NoError(t, err)
	samples := map[mutation.Kind]mutation.Mutation{}
	for _, section := range archive.Files {
		if !strings.HasSuffix(section.Name, ".hex") {
			continue
		}
		entry, err := hex.DecodeString(strings.TrimSpace(string(section.Data)))
		require.NoError(t, err, section.Name)
		commands, err := mutation.DecodeEntry(entry)
		require.NoError(t, err, section.Name)
		for _, c := range commands {
			for _, m := range c.Mutations {
				samples[m.Kind] = m
			}
		}
	}
	require.Contains(t, samples, mutation.SysEpoch)
	return samples
}

// everyKind returns all mutation kinds, sorted.
func everyKind(t testing.TB) []mutation.Kind { return slices.Sorted(maps.Keys(sampleMutations(t))) }

// A sample may be rejected, because it was not written for this state. If it is accepted, its traits are checked too.
func TestEveryKindHasAnApplier(t *testing.T) {
	for kind, m := range sampleMutations(t) {
		res := populated(t).do(m)
		if res.Refusal != nil && strings.Contains(res.Refusal.Message, "no applier") {
			t.Errorf("nothing applies %s; add a case to applySystem in pkg/applier/system.go", kind)
		}
	}
}

// applyAndCheckTraits is like [Apply], but fails the test if the effect of c shows a trait that its kinds lack.
// Without changesTrust, connections with revoked certificates would stay open. Without changesOthers, history,
// undo and the audit log would miss changes.
func applyAndCheckTraits(t testing.TB, tx *store.Tx, index uint64, c *mutation.Command) Result {
	t.Helper()
	var kinds []mutation.Kind
	var mayChangeTrust, mayChangeDocuments bool
	for _, m := range c.Mutations {
		kinds = append(kinds, m.Kind)
		mayChangeTrust = mayChangeTrust || m.Kind.Trust()
		mayChangeDocuments = mayChangeDocuments || m.ChangesOthers() || m.Ref().Path() != ""
	}

	certificates, trusts, documents := trustedCertificates(tx), countTrusts(tx), tx.DataDigest()
	res := Apply(tx, index, c)
	changedTrust := !slices.Equal(trustedCertificates(tx), certificates) || countTrusts(tx) < trusts
	changedDocuments := tx.DataDigest() != documents

	if changedTrust && !mayChangeTrust {
		t.Errorf("%s changed which certificates are trusted; set changesTrust in kindTable in pkg/mutation/mutation.go", kinds)
	}
	if changedDocuments && !mayChangeDocuments {
		t.Errorf("%s changed documents; set changesOthers in kindTable in pkg/mutation/mutation.go", kinds)
	}
	return res
}

// trustedCertificates returns the bundle of CAs, followed by the serials of the certificates that are not revoked.
func trustedCertificates(tx *store.Tx) []string {
	var found mutation.Found
	tx.System(ClusterPath, &found)
	trusted := []string{found.Bundle()}
	for record := range (&execution{Tx: tx}).certificates() {
		if !record.Revoked {
			trusted = append(trusted, record.Serial)
		}
	}
	return trusted
}

// countTrusts returns the number of trusts. Their certificates have no records, and are revoked by deleting the trust.
func countTrusts(tx *store.Tx) int { return len(slices.Collect(tx.Scan(TrustsPrefix))) }
