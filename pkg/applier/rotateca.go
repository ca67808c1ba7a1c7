package applier

import (
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// rotateCA applies sys.ca, which performs one step of a CA rotation. Repeating a step changes
// nothing, and a step that is out of order is rejected.
func (ex *execution) rotateCA(s mutation.Succession, payload []byte) error {
	var f mutation.Found
	if !ex.System(ClusterPath, &f) {
		return store.Errorf(store.CodeRefused, "the cluster has not been initialized yet")
	}

	switch s.Step {
	case mutation.CAAnnounce:
		if s.CAKey == nil {
			return store.Errorf(store.CodeInvalid, "the new CA has no private key")
		}
		if f.NextCA != "" || f.OldCA != "" {
			return store.Errorf(store.CodeRefused, "another CA rotation is in progress")
		}
		if id := ex.unknownSealKey(ClusterPath, payload); id != "" {
			return store.Errorf(store.CodeConflict,
				"the new CA's private key is encrypted with cluster key %s, which has since been retired", id)
		}

		f.NextCA = s.CA
		f.NextCAKey = s.CAKey
		f.CrossCA = s.Cross
	case mutation.CASwitch:
		if f.CA == s.CA {
			return nil
		}
		if f.NextCA != s.CA {
			return store.Errorf(store.CodeConflict,
				"cannot activate the new CA: it has not been announced to the nodes yet")
		}

		f.OldCA = f.CA
		f.CA = f.NextCA
		f.CAKey = *f.NextCAKey
		f.NextCA = ""
		f.NextCAKey = nil
	case mutation.CARetire:
		if f.OldCA == "" {
			return nil
		}
		if f.OldCA != s.CA {
			return store.Errorf(store.CodeConflict, "cannot retire this CA: it is not the cluster's previous CA")
		}
		f.OldCA = ""
		f.CrossCA = ""
	}

	return ex.PutSystem(ClusterPath, f)
}
