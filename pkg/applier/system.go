package applier

import (
	"encoding/json"
	"iter"
	"maps"
	"slices"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Paths of the system documents, which hold the cluster's own metadata.
const (
	ClusterPath = "system/cluster.json"
	EpochPath   = "system/epoch.json"

	SettingsPath  = "system/settings.json"
	TimePath      = "system/time.json"
	CertsPrefix   = "system/certs/"
	exportsPrefix = "system/exports/"
)

const maxSettings = 100

// CertPath returns the path of a certificate's record.
func CertPath(serial string) string { return CertsPrefix + serial + ".json" }

// ExportsPath returns the path of the record of signing key exports for the keyset owned by slug.
func ExportsPath(slug string) string { return exportsPrefix + slug + ".json" }

// records yields the decoded system documents whose paths begin with prefix.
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

// applySystem applies a sys.* mutation.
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
		return ch.rotateCA(*p, m.Payload)
	case *mutation.Answered:
		return ch.recordAnswer(*p)
	case *mutation.Export:
		return ch.recordExport(*p)
	case *mutation.Token:
		return ch.createToken(*p)
	case *mutation.MirrorToken:
		return ch.createMirrorToken(*p)
	case *mutation.TokenRevoke:
		return ch.revokeToken(*p)
	case *mutation.Enrol:
		return ch.redeemToken(*p)
	case *mutation.Rekey:
		return ch.rotateClusterKey(*p)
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
		return ch.updateSettings(*p)
	case *mutation.TimeSet:
		return ch.setTime(*p)
	case *mutation.Trust:
		return ch.createTrust(*p)
	case *mutation.TrustDelete:
		return ch.deleteTrust(p.ID)
	case *mutation.Login:
		return ch.recordLogin(*p)
	case *mutation.LoginExpiry:
		return ch.expireLogins()
	case *mutation.Settle:
		return ch.settle(*p)
	}

	// Unreachable: the decoder rejects unknown kinds.
	return store.Errorf(store.CodeInternal, "no applier for %s", m.Kind)
}

// beginEpoch applies sys.epoch, a new leader's first entry. It drops any documents that a previous
// leader staged for a restore or apply, because no node can commit them.
func (ch *change) beginEpoch(e mutation.Epoch) error {
	if ch.OpenStage() != nil {
		ch.DropStage()
	}
	return ch.PutSystem(EpochPath, e)
}

// foundCluster applies sys.found, the first command in a cluster's log.
func (ch *change) foundCluster(f mutation.Found) error {
	if ch.Get(ClusterPath) != nil {
		return store.Errorf(store.CodeExists, "the cluster is already initialized")
	}

	counters := ch.Counters()
	counters.Level = f.Level
	ch.SetCounters(counters)
	return ch.PutSystem(ClusterPath, f)
}

// raiseLevel applies sys.level, which raises the cluster level. The level never decreases.
func (ch *change) raiseLevel(r mutation.Raise) error {
	counters := ch.Counters()
	if r.Level < counters.Level {
		return store.Errorf(store.CodeRefused, "cannot lower the cluster level from %d to %d", counters.Level, r.Level)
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

// setTime applies sys.time, which sets the cluster time back. The command must have no other
// mutation and no request ID, and no documents may be staged. Any of these would carry a timestamp
// from before the correction and move the time forward again.
func (ch *change) setTime(t mutation.TimeSet) error {
	switch {
	case ch.ID != "" || len(ch.Mutations) > 1:
		return store.Errorf(store.CodeInternal, "%s must be the only mutation in a command without a request ID",
			mutation.SysTime)
	case ch.OpenStage() != nil:
		return store.Errorf(store.CodeRefused, "a restore or a large change is in progress").
			WithHint("try again when it has finished")
	case t.Time <= 0 || t.Time >= ch.Counters().Time:
		return store.Errorf(store.CodeRefused,
			"cannot change the cluster time from %s to %s: the new time must be earlier", ch.Counters().Time, t.Time)
	}

	ch.SetBack(t.Time)
	return ch.PutSystem(TimePath, t)
}

// updateSettings changes cluster-wide settings. A null value deletes a setting.
func (ch *change) updateSettings(changed mutation.Settings) error {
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
		return store.Errorf(store.CodeRefused, "a cluster cannot have more than %d settings", maxSettings)
	}
	return ch.PutSystem(SettingsPath, all)
}

// recordAnswer applies sys.answer. The mutation changes no document. Its purpose is to store an
// outcome in the request table under the command's ID, so that retries get the same outcome.
func (ch *change) recordAnswer(a mutation.Answered) error {
	if a.Refusal != nil {
		return a.Refusal
	}
	return nil
}
