package restore

import (
	"testing"

	"github.com/cpctl/cpctl/pkg/cluster"
)

func TestRestoreDigestIsStableAcrossVersions(t *testing.T) {
	revision := uint64(7)
	for want, req := range map[string]cluster.RestoreRequest{
		"5ae1":                 {},
		"5ae1 over revision 7": {ExpectRevision: &revision},
	} {
		if got := string(digestText(req, "5ae1")); got != want {
			t.Errorf("the digest is that of %q, it was that of %q", got, want)
		}
	}
}
