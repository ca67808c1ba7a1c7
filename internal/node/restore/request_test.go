package restore

import "testing"

func TestRestoreDigestIsStableAcrossVersions(t *testing.T) {
	revision := uint64(7)
	for want, req := range map[string]Request{
		"5ae1":                 {},
		"5ae1 over revision 7": {Expect: &revision},
	} {
		if got := string(req.change("5ae1")); got != want {
			t.Errorf("the digest is that of %q, it was that of %q", got, want)
		}
	}
}
