package recovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/internal/files/unlock"
	"github.com/cpctl/cpctl/internal/node/check"
	"github.com/cpctl/cpctl/internal/node/clusterinfo"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// Survivor describes the data directory of a stopped node that is a candidate for recovery. The
// directory is locked until Close, so that no node starts on it. Only [Survivor.Recover] changes it.
type Survivor struct {
	Dir        string
	Name       string
	NodeID     string
	ClusterID  string
	Generation uint64
	Recovery   string // ID of the last disaster recovery that this node went through
	Listen     string // the address that the node listened on
	Address    string // the node's advertised address

	// UnlockFile is the unlock file that encrypts the directory's keys, or "" if they are plain.
	UnlockFile string

	LastIndex uint64 // index of the last log entry, committed or not
	LastTerm  uint64
	Snapshot  uint64           // index of the snapshot that precedes the log
	Shown     uint64           // last index that the node exposed to readers, or 0 if unknown
	Image     *store.Image     // the state at the end of the log, nil if it cannot be read
	Members   []cluster.Member // members in the log's last configuration
	Faults    []string         // damage and other obstacles to a recovery from this directory

	// These fields are zero for a healthy directory.
	Sealed     string         // why the cluster key cannot decrypt the state
	Nobody     string         // problem with the node's credentials that prevents it from starting
	Divergence *cluster.Drift // set if the state was found to differ from the majority
	Ahead      bool           // the node has stopped because its leader lacked entries that it had applied
	Gone       string         // why the node is no longer a member, if it knows
	Begun      uint64         // if a recovery was interrupted here, the generation that it was creating

	self      *nodedir.Identity
	dir       *nodedir.Dir
	raft      *raftState
	keys      *pki.Keyring // a pointer, so that printing a Survivor does not reveal the keys
	begun     *plan
	committed uint64 // highest index known to be committed, based on all compared directories
}

// Survey locks and reads a node's data directory. It fails if the node is running or if dir is not
// a data directory. Damage is reported in the result's Faults.
//
// It also fails if the directory needs an unlock key that is not among keys, which may be nil. Treating
// such a directory as damaged would make a recovery choose an older one.
func Survey(dir string, keys *unlock.Keys) (*Survivor, error) {
	locked, err := nodedir.OpenExisting(dir)
	if err != nil {
		return nil, err
	}
	if err := locked.UnlockAsIs(keys); err != nil {
		locked.Close()
		return nil, err
	}
	return readLocked(dir, locked)
}

// Inspect is like [Survey] for a caller that only reads the state, which needs no unlock key. No cluster
// can be recovered from its result if the directory is encrypted.
func Inspect(dir string) (*Survivor, error) {
	locked, err := nodedir.OpenExisting(dir)
	if err != nil {
		return nil, err
	}
	return readLocked(dir, locked)
}

// readLocked reads a locked directory, and releases the lock on failure.
func readLocked(dir string, locked *nodedir.Dir) (*Survivor, error) {
	s := &Survivor{Dir: dir, UnlockFile: locked.Unlock.File(), dir: locked}
	if err := s.read(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close unlocks the directory.
func (s *Survivor) Close() error { return s.dir.Close() }

// Intact reports whether the directory is intact, so that the cluster can be recovered from it.
func (s *Survivor) Intact() bool {
	return s.Image != nil && s.Sealed == "" && s.Begun == 0 && s.Divergence == nil && s.Gone == ""
}

// Starts reports whether the node would start on the directory as it is.
func (s *Survivor) Starts() bool { return s.Intact() && s.Nobody == "" && !s.Ahead }

// Votes reports whether the node has a vote in the last configuration in its log.
func (s *Survivor) Votes() bool {
	return slices.ContainsFunc(s.Members, func(m cluster.Member) bool { return m.ID == s.NodeID && m.Voter })
}

// read fills in s from the directory. Damage is added to s.Faults; other failures are returned.
func (s *Survivor) read() error {
	// 1. Read the node's identity.
	self, err := s.dir.Load()
	if errors.Is(err, store.ErrIntegrity) {
		s.addFault(err)
		return nil
	}
	if err != nil {
		return err
	}
	if self == nil {
		return store.Errorf(store.CodeInvalid, "%s is not the data directory of a node: it has no node.json", s.Dir)
	}

	s.identify(self)

	// 2. Read the markers and any recovery plan.
	if _, err := os.Lstat(s.dir.File(nodedir.AheadFile)); err == nil {
		s.Ahead = true
		s.Faults = append(s.Faults, "it has stopped because its leader lacked acknowledged changes; see docs/reference/recovery.md#revert-to-a-disk-snapshot")
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := s.readDivergence(); err != nil {
		return err
	}
	if err := s.readPlan(); err != nil {
		return err
	}
	if s.begun != nil {
		return nil // a recovery was interrupted, so raft/ may be incomplete
	}

	// 3. Read the log and the snapshots.
	s.raft, err = readRaft(s.dir.File("raft"), s.ClusterID)
	if err != nil {
		return err
	}

	for _, fault := range s.raft.faults {
		s.addFault(fault)
	}
	s.LastIndex = s.raft.last.index
	s.LastTerm = s.raft.last.term
	s.Snapshot = s.raft.snapshot.Index
	if s.raft.shownKnown {
		s.Shown = s.raft.shown.Index
	}
	s.committed = max(s.Shown, s.Snapshot)

	// 4. Check that the node can use the state.
	if s.raft.image != nil && s.isOwnState(s.raft.image) {
		s.Image = s.raft.image
		s.Members = clusterinfo.Members(s.raft.members, s.Image)
		s.Sealed = s.decryptCA()
		s.checkCredentials()
	}

	return nil
}

// identify copies the fields of node.json into s.
func (s *Survivor) identify(self *nodedir.Identity) {
	s.self = self
	s.Name = self.Name
	s.NodeID = self.NodeID
	s.ClusterID = self.ClusterID
	s.Generation = self.Generation
	s.Recovery = self.Recovery
	s.Listen = self.Listen
	s.Address = self.Advertise

	switch self.Phase {
	case nodedir.PhaseLeft:
		s.Gone = "it has left the cluster: " + self.Gone
	case nodedir.PhaseRemoved:
		s.Gone = "it was removed from the cluster: " + self.Gone
	}

	if s.Gone != "" {
		s.Faults = append(s.Faults, s.Gone)
	}
}

// readDivergence reads the divergence marker. A damaged marker also counts as divergence.
func (s *Survivor) readDivergence() (err error) {
	s.Divergence, err = check.Load(s.dir)
	switch {
	case errors.Is(err, store.ErrIntegrity):
		s.addFault(err)
	case err != nil:
		return err
	case s.Divergence != nil:
		s.Faults = append(s.Faults, fmt.Sprintf("its state differed from the majority at index %d and must not be used for recovery", s.Divergence.Index))
	}

	return nil
}

// readPlan reads the plan of an interrupted recovery, if there is one.
func (s *Survivor) readPlan() (err error) {
	s.begun, err = loadPlan(s.dir)
	if errors.Is(err, store.ErrIntegrity) {
		s.addFault(err)
		return nil
	}
	if err != nil {
		return err
	}
	if s.begun != nil {
		s.Begun = s.begun.Self.Generation
	}
	return nil
}

// isOwnState reports whether img is consistent with the generation and recovery in node.json. If
// not, it adds a fault.
func (s *Survivor) isOwnState(img *store.Image) bool {
	f := clusterinfo.ClusterInfo(img)
	if f.ClusterID == "" {
		s.Faults = append(s.Faults, "it has no cluster state yet: the node had not finished creating or joining a cluster")
		return false
	}
	if f.Generation > s.Generation || (f.Generation == s.Generation && f.Recovery != s.Recovery) {
		s.Faults = append(s.Faults, fmt.Sprintf("raft/ (generation %d) and node.json (generation %d) do not belong to the same disaster recovery of the cluster", f.Generation, s.Generation))
		return false
	}
	return true
}

// decryptCA checks that the CA's private key can be decrypted, since a recovery needs it to issue
// the node's new certificate. It returns the reason for a failure, or "".
func (s *Survivor) decryptCA() string {
	b, _, err := s.dir.ReadKey(nodedir.ClusterKeyFile)
	if errors.Is(err, os.ErrNotExist) {
		return "cluster.key is missing"
	}
	if err != nil {
		return s.relative(err)
	}

	ring, err := pki.ParseKeyring(b)
	if err != nil {
		return s.relative(err)
	}

	s.keys = &ring

	if _, err := clusterinfo.Authority(s.Image, ring); err != nil {
		return s.relative(err)
	}
	return ""
}

// checkCredentials adds a fault if the node could not start with the certificate in tls/.
func (s *Survivor) checkCredentials() {
	_, err := s.dir.LoadTLS(s.self)
	if err == nil {
		return
	}
	s.Nobody = s.relative(err)
	s.Faults = append(s.Faults, s.Nobody+": restore the file from a backup of this directory and start the node, or run a recovery to replace the file")
}

func (s *Survivor) addFault(err error) { s.Faults = append(s.Faults, s.relative(err)) }

// relative returns the message of an error on one line, and leaves out the path of the
// directory.
func (s *Survivor) relative(err error) string {
	message := strings.Join(strings.Fields(err.Error()), " ")
	return strings.ReplaceAll(message, s.dir.Path+string(filepath.Separator), "")
}
