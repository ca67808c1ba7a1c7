package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/founding"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Recovered is the result of a recovery.
type Recovered struct {
	Name       string
	NodeID     string
	ClusterID  string
	Generation uint64
	Recovery   string
	Aside      string   // path of the old raft/
	Behind     []string // names of the members that were dropped
	Revision   uint64   // revision of the recovered state
	Index      uint64   // log index of the recovered state
	Unsure     int      // number of kept changes that may never have been acknowledged
	Resumed    bool     // whether an interrupted recovery was completed
}

// Recover makes this directory's node the only member of the cluster and increments the cluster's
// generation, which counts disaster recoveries. All entries in the node's log become committed. If
// Recover is interrupted, it can be run again. The directory is unchanged until the commit point
// (see [File]).
func (s *Survivor) Recover(now time.Time) (*Recovered, error) {
	return RecoverOn(disk.Real{}, s, now)
}

// RecoverOn is like [Survivor.Recover] but writes through fs.
func RecoverOn(fs disk.FS, s *Survivor, now time.Time) (*Recovered, error) {
	d := &nodedir.Dir{Path: s.dir.Path, Disk: fs, Unlock: s.dir.Unlock}
	if err := nodedir.CheckOwner(d.Path); err != nil {
		return nil, err
	}
	if s.begun != nil {
		return s.begun.outcome(d, true), explainBegun(s.begun.finish(d))
	}
	if err := s.checkRecoverable(); err != nil {
		return nil, err
	}

	// 1. Plan the recovery.
	aside := fmt.Sprintf("raft.before-%d", s.Generation+1)
	if _, err := os.Lstat(d.File(aside)); !errors.Is(err, os.ErrNotExist) {
		return nil, store.Errorf(store.CodeRefused, "%s already exists: this directory was recovered before, or is a copy of a recovered directory", d.File(aside)).
			WithHint("nothing was changed; if you no longer need it, move it elsewhere")
	}

	p, certificate, err := s.plan(aside, now)
	if err != nil {
		return nil, err
	}

	initial, err := s.nextState(p, certificate, now)
	if err != nil {
		return nil, err
	}

	// 2. Write the new raft/ next to the old one, replacing leftovers of an interrupted attempt.
	if err := disk.Remove(fs, d.File(UnfinishedRaft)); err != nil {
		return nil, err
	}
	if err := disk.MakeAll(fs, d.File(UnfinishedRaft)); err != nil {
		return nil, err
	}
	if _, err := initial.write(fs, d.File(UnfinishedRaft)); err != nil {
		return nil, errors.Join(err, disk.Remove(fs, d.File(UnfinishedRaft)))
	}

	// 3. Commit by saving the plan, then carry it out.
	if err := d.SaveRecord(File, p); err != nil {
		if _, statErr := os.Lstat(d.File(File)); errors.Is(statErr, os.ErrNotExist) {
			return nil, err
		}
		return nil, explainBegun(err) // the plan is in place, although it may not be synced
	}
	return p.outcome(d, false), explainBegun(p.finish(d))
}

// explainBegun adds a warning to an error after the commit point. An operator who recovered another
// directory instead would get two clusters with one ID. A refusal has its own instructions.
func explainBegun(err error) error {
	if err == nil || errors.Is(err, store.ErrRefused) {
		return err
	}
	return fmt.Errorf("%w; the recovery has begun, so do not recover another directory: fix the cause, then start this node to finish it", err)
}

func (s *Survivor) checkRecoverable() error {
	if s.Gone != "" {
		return store.Errorf(store.CodeRefused, "cannot recover the cluster from %s: %s", s.Dir, s.Gone)
	}
	if !s.Intact() {
		return store.Errorf(store.CodeIntegrity, "cannot recover the cluster from %s: it is damaged", s.Dir).WithHint("see: cpctl recover plan --dir %s", store.ShellWord(s.Dir))
	}
	return checkRaftMovable(s.Dir)
}

// plan returns the recovery plan and the record of the node's new certificate.
func (s *Survivor) plan(aside string, now time.Time) (*plan, mutation.Certificate, error) {
	// 1. Create the node's identity in the next generation.
	recovery := pki.NewRecovery()
	self := *s.self
	self.Generation = s.Generation + 1
	self.Recovery = recovery
	self.Phase = nodedir.PhaseMember
	self.Gone = ""
	self.Voter = true

	// 2. Issue its certificate with the cluster's CA.
	ca, err := clusterinfo.Authority(s.Image, *s.keys)
	if err != nil {
		return nil, mutation.Certificate{}, err
	}

	credentials, certificate, err := founding.Certify(ca, &self, founding.DefaultCertTTL, now)
	if err != nil {
		return nil, mutation.Certificate{}, err
	}

	certificate.Voter = true

	key, err := s.dir.StoreKey(credentials.KeyPEM)
	if err != nil {
		return nil, mutation.Certificate{}, err
	}

	// 3. List the members that are dropped.
	behind := []string{}
	for _, m := range s.Members {
		if m.ID != s.NodeID {
			behind = append(behind, cmp.Or(m.Name, m.ID))
		}
	}

	found := clusterinfo.ClusterInfo(s.Image)
	return &plan{
		Self:     &self,
		Key:      key,
		CertPEM:  string(credentials.CertPEM),
		CAPEM:    found.Bundle(),
		Aside:    aside,
		Behind:   behind,
		Revision: s.Image.Revision(),
		Index:    s.LastIndex,
		Unsure:   s.unsure(s.committed),
	}, certificate, nil
}

// nextState returns the initial Raft state of the recovered cluster: the state at the end of the
// log, followed by a command that records the recovery.
func (s *Survivor) nextState(p *plan, certificate mutation.Certificate, now time.Time) (*initialState, error) {
	change, err := clusterinfo.NewSystemMutation(mutation.SysRecover, mutation.Recover{
		Generation:  p.Self.Generation,
		Recovery:    p.Self.Recovery,
		Certificate: certificate,
	})
	if err != nil {
		return nil, err
	}

	counters := s.Image.Counters()
	return &initialState{
		clusterID: s.ClusterID,
		image:     s.Image,
		self: raft.Server{
			Suffrage: raft.Voter,
			ID:       raft.ServerID(s.NodeID),
			Address:  clusterinfo.JoinAddress(s.NodeID, s.Address),
		},
		command: &mutation.Command{
			Op:        string(mutation.SysRecover),
			Actor:     core.System,
			Level:     counters.Level,
			Time:      max(store.TimeOf(now), counters.Time+1),
			Mutations: []mutation.Mutation{change},
		},
		term: s.raft.term + 1,
	}, nil
}

// Advice returns instructions for recovering a node with a damaged data directory. others is the
// number of other members, or negative if unknown.
func Advice(name, dir string, others int) string {
	const noOther = "there is no other member to copy from: "
	alone := "if cluster.key is missing, restore it from your copy; if tls/ is missing,\n" +
		"cpctl recover run --dir " + store.ShellWord(dir) + " recreates it without losing data; otherwise keep\n" +
		"this directory and restore your newest archive into an empty one as a new cluster, using your copy of cluster.key\n" +
		"(cpctl restore FILE --offline --data-dir DIR --cluster-key-file cluster.key); without that key\n" +
		"the private keys in the archive cannot be decrypted"
	rejoin := "to recover this node: stop it, remove it using another member (cpctl cluster remove " + store.ShellWord(name) + "),\n" +
		"move the contents of its data directory aside, and join it again"

	switch {
	case others < 0:
		return rejoin + ";\nif the cluster has no other member: " + alone
	case others == 0:
		return noOther + alone
	}
	return rejoin
}
