package applier

import (
	"encoding/json"
	"iter"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Paths of the documents that the cluster keeps about itself.
const (
	ClusterPath = "system/cluster.json"
	EpochPath   = "system/epoch.json"

	SettingsPath  = "system/settings.json"
	TimePath      = "system/time.json"
	CertsPrefix   = "system/certs/"
	exportsPrefix = "system/exports/"
)

const maxSettings = 100

// CertPath returns the path of the record of a certificate.
func CertPath(serial string) string { return CertsPrefix + serial + ".json" }

// ExportsPath returns the path of the record of exported keys; slug is their owner.
func ExportsPath(slug string) string { return exportsPrefix + slug + ".json" }

// records yields the documents below system/ whose paths begin with prefix.
func records[T any](ch *change, prefix string) iter.Seq[T] {
	return func(yield func(T) bool) {
		for d := range ch.Scan(prefix) {
			var record T
			if ch.System(d.Path, &record) && !yield(record) {
				return
			}
		}
	}
}

// certificates yields the records of all certificates.
func (ch *change) certificates() iter.Seq[mutation.Certificate] {
	return records[mutation.Certificate](ch, CertsPrefix)
}

// applySystem applies a mutation of the cluster's own bookkeeping.
func (ch *change) applySystem(m *mutation.Mutation) error {
	payload, err := m.System()
	if err != nil {
		return store.Errorf(store.CodeInternal, "%s: %v", m.Kind, err)
	}

	switch p := payload.(type) {
	case *mutation.Epoch:
		return ch.beginEpoch(*p)
	case *mutation.Found:
		return ch.foundCluster(*p)
	case *mutation.Recover:
		return ch.recoverCluster(*p)
	case *mutation.Raise:
		return ch.raiseLevel(*p)
	case *mutation.Certificate:
		return ch.recordCertificate(*p)
	case *mutation.Revoke:
		return ch.revokeCertificates(*p)
	case *mutation.Succession:
		return ch.rollOverAuthority(*p, m.Payload)
	case *mutation.Answered:
		return ch.recordAnswer(*p)
	case *mutation.Export:
		return ch.recordExport(*p)
	case *mutation.Token:
		return ch.createToken(*p)
	case *mutation.TokenRevoke:
		return ch.revokeToken(*p)
	case *mutation.Enrol:
		return ch.redeemToken(*p)
	case *mutation.Rekey:
		return ch.rollOverClusterKey(*p)
	case *mutation.Rewrap:
		return ch.resealValues(*p)
	case *mutation.Leave:
		return ch.recordLeave(*p)
	case *mutation.Vote:
		return ch.recordVoteRequest(*p)
	case *mutation.Autoremove:
		return ch.setAutoremove(*p)
	case *mutation.StageBegin:
		return ch.stageBegin(*p)
	case *mutation.StagePut:
		return ch.stagePut(*p)
	case *mutation.StageCommit:
		return ch.stageCommit(*p)
	case *mutation.StageAbort:
		return ch.stageAbort(*p)
	case *mutation.Change:
		return ch.changeDocuments(*p)
	case *mutation.Settings:
		return ch.settings(*p)
	case *mutation.TimeSet:
		return ch.setTime(*p)
	}

	return store.Errorf(store.CodeInternal, "no applier for %s", m.Kind) // the decoder refuses unknown kinds
}

// beginEpoch applies sys.epoch, the first entry of a new leader. The stage of an
// earlier leader is dropped, because no node can finish it.
func (ch *change) beginEpoch(e mutation.Epoch) error {
	if ch.OpenStage() != nil {
		ch.DropStage()
	}
	return ch.PutSystem(EpochPath, e)
}

// foundCluster applies sys.found, the first command of a cluster.
func (ch *change) foundCluster(f mutation.Found) error {
	if ch.Get(ClusterPath) != nil {
		return store.Errorf(store.CodeExists, "this cluster is founded already")
	}

	counters := ch.Counters()
	counters.Level = f.Level
	ch.SetCounters(counters)
	return ch.PutSystem(ClusterPath, f)
}

// raiseLevel applies sys.level: it raises the level of rules. The level never falls.
func (ch *change) raiseLevel(r mutation.Raise) error {
	counters := ch.Counters()
	if r.Level < counters.Level {
		return store.Errorf(store.CodeRefused, "the level is %d and cannot fall to %d", counters.Level, r.Level)
	}

	from := counters.Level
	counters.Level = r.Level
	ch.SetCounters(counters)
	if from < bindingLevel && r.Level >= bindingLevel {
		if err := ch.stampBindings(); err != nil {
			return err
		}
	}
	return nil
}

// setTime applies sys.time. The time would be ahead again with any other command of this
// entry, with a record of this one, or with the stage of a change that was begun before.
func (ch *change) setTime(t mutation.TimeSet) error {
	switch {
	case ch.ID != "" || len(ch.Mutations) > 1:
		return store.Errorf(store.CodeInternal, "%s has to be alone in a command without an id", mutation.SysTime)
	case ch.OpenStage() != nil:
		return store.Errorf(store.CodeRefused, "a restore or a large change is under way").WithHint("try again when it is done")
	case t.Time <= 0 || t.Time >= ch.Counters().Time:
		return store.Errorf(store.CodeRefused, "the time of the cluster is %s and can only be set back, not to %s", ch.Counters().Time, t.Time)
	}

	ch.SetBack(t.Time)
	return ch.PutSystem(TimePath, t)
}

// settings changes the settings of the whole cluster.
func (ch *change) settings(changed mutation.Settings) error {
	all := map[string]json.RawMessage{}
	ch.System(SettingsPath, &all)
	for _, name := range slices.Sorted(maps.Keys(changed.Set)) {
		if value := changed.Set[name]; string(value) == "null" {
			delete(all, name)
		} else {
			all[name] = value
		}
	}
	if len(all) > maxSettings {
		return store.Errorf(store.CodeRefused, "a cluster has at most %d settings", maxSettings)
	}
	return ch.PutSystem(SettingsPath, all)
}
