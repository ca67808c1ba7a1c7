package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/revocation"
	"github.com/cpctl/cpctl/pkg/disk"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/core"
	"github.com/cpctl/cpctl/pkg/node/internal/founding"
	"github.com/cpctl/cpctl/pkg/node/internal/home"
	"github.com/cpctl/cpctl/pkg/node/internal/records"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
)

// Offline founds a cluster from an archive, in a directory on which no node has run. The cluster gets the tenants
// and keys of the archive, and an id, an authority and tokens of its own. Its revision continues that of the
// archive.
type Offline struct {
	Dir     string
	Name    string       // of the node; the host name if empty
	Keys    *pki.Keyring // the archive is sealed under them; nil if there is no such file
	Archive *snapshot.Contents
	Now     time.Time
}

// FoundedFrom is the cluster that was founded from an archive.
type FoundedFrom struct {
	ClusterID string // empty if nothing was done
	NodeID    string
	Name      string
	Revision  uint64
	KeyID     string // of the cluster key, empty if there is none yet
}

// Check returns what Found would make, or the reason why it would not. It changes nothing
// on the disk.
func (o *Offline) Check() (*FoundedFrom, error) {
	if o.Name == "" {
		o.Name, _ = os.Hostname()
	}
	if err := records.CheckNodeName(o.Name); err != nil {
		return nil, err
	}
	if o.Keys != nil && snapshot.Check(o.Archive.Proof, o.Keys.Keys()) == snapshot.Forged {
		return nil, o.Archive.Proof.ForgedError()
	}
	if err := o.CheckKeys(); err != nil {
		return nil, err
	}
	if err := o.checkEmpty(); err != nil {
		return nil, err
	}

	f := &FoundedFrom{Name: o.Name, Revision: o.Archive.Manifest.Revision}
	if o.Keys != nil {
		f.KeyID = o.Keys.First().ID()
	}
	return f, nil
}

// CheckKeys opens every signing key of the archive.
func (o *Offline) CheckKeys() error {
	var ring pki.Keyring
	if o.Keys != nil {
		ring = *o.Keys
	}
	return records.CheckSealed(o.Archive.Image, ring, func(keyID string) error {
		if o.Keys == nil {
			return store.Errorf(store.CodeInvalid, "the signing keys in the archive are sealed under the cluster key %s", keyID).
				WithHint("name a copy of the cluster.key of that id: --cluster-key-file FILE")
		}
		if !slices.ContainsFunc(ring.Keys(), func(k pki.ClusterKey) bool { return k.ID() == keyID }) {
			return store.Errorf(store.CodeIntegrity, "the signing keys in the archive are sealed under the cluster key %s, and the file has %s", keyID, ring.IDs()).
				WithHint("the cluster.key of the cluster that the archive is of is needed, as it was when the archive was made")
		}
		return nil
	})
}

// checkEmpty refuses a directory in which there is something, unless an attempt has left
// it that was cut short.
func (o *Offline) checkEmpty() error {
	if err := home.CheckFree(o.Dir); err != nil {
		return err
	}

	names, err := o.entries()
	if err != nil || len(names) == 0 {
		return err
	}

	more := ""
	if len(names) > 5 {
		more = fmt.Sprintf(" and %d more", len(names)-5)
	}
	hint := "choose another with --data-dir; nothing was changed"
	if slices.Contains(names, "node.json") {
		hint = "it is the directory of a node, and its cluster takes the archive with: cpctl restore FILE (without --offline);\n" + hint
	} else if slices.Contains(names, "cluster.key") {
		hint = "move cluster.key to another place, and name it with --cluster-key-file; or " + hint
	}
	return store.Errorf(store.CodeRefused, "%s is not empty: there is %s%s", o.Dir, strings.Join(names[:min(len(names), 5)], ", "), more).WithHint("%s", hint)
}

// entries returns the names in the directory, without those that an empty one may have and
// those that an interrupted attempt has left.
func (o *Offline) entries() (names []string, err error) {
	entries, err := os.ReadDir(o.Dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}

	_, missing := os.Lstat(filepath.Join(o.Dir, home.OfflineFile))
	for _, e := range entries {
		if !home.IsSpare(e.Name()) && (missing != nil || !isOfOffline(e.Name())) {
			names = append(names, e.Name())
		}
	}

	return names, err
}

// isOfOffline reports whether Found makes a file or directory of this name.
func isOfOffline(name string) bool {
	made := []string{home.OfflineFile, "cluster.key", "tls", "raft", "node.json"}
	return slices.Contains(made, name) || strings.HasPrefix(name, disk.Unsaved)
}

// Found makes the archive a cluster. If it is cut short, it can be done again.
func (o *Offline) Found() (*FoundedFrom, error) { return FoundOn(disk.Real{}, o) }

// FoundOn is Offline.Found on a disk of the caller's.
func FoundOn(fs disk.FS, o *Offline) (*FoundedFrom, error) {
	// 1. Lock the directory, and look again whether it is empty.
	f, err := o.Check()
	if err != nil {
		return nil, err
	}

	d, err := home.Open(fs, o.Dir, false)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	names, err := o.entries()
	if err != nil {
		return nil, err
	}
	if len(names) > 0 {
		return nil, store.Errorf(store.CodeRefused, "%s is not empty any more: there is %s", o.Dir, names[0])
	}

	// 2. Fill it. While OfflineFile is there, no node starts on the directory.
	mark := struct {
		Archive string `json:"archive_sha256"`
	}{o.Archive.SHA256}
	if err := d.SaveRecord(home.OfflineFile, mark); err != nil {
		return nil, err
	}
	if err := sweep(d); err != nil {
		return nil, err
	}

	id, err := o.fill(d)
	if err != nil {
		return nil, err
	}

	// 3. It is whole.
	if err := disk.Remove(d.Disk, d.File(home.OfflineFile)); err != nil {
		return nil, err
	}
	if err := disk.SyncDir(d.Disk, d.Path); err != nil {
		return nil, err
	}

	f.ClusterID = id.ClusterID
	f.NodeID = id.NodeID
	f.KeyID = o.Keys.First().ID()
	return f, nil
}

// sweep removes what an attempt has left that was cut short.
func sweep(d *home.Dir) error {
	entries, err := os.ReadDir(d.Path)
	if err != nil {
		return err
	}

	for _, e := range entries {
		if name := e.Name(); name == home.OfflineFile || name == "lock" || name == "lost+found" {
			continue
		}
		if err := disk.Remove(d.Disk, d.File(e.Name())); err != nil {
			return err
		}
	}

	return disk.SyncDir(d.Disk, d.Path)
}

// fill writes everything that the directory of a node has.
func (o *Offline) fill(d *home.Dir) (*home.Identity, error) {
	// 1. The keys, and a new cluster under them.
	if o.Keys == nil {
		key, err := pki.NewClusterKey()
		if err != nil {
			return nil, err
		}
		ring := pki.NewKeyring(key)
		o.Keys = &ring
	}

	id, credentials, record, err := founding.NewCluster(*o.Keys, o.Name, founding.DefaultCertTTL, o.Now)
	if err != nil {
		return nil, err
	}
	if err := o.keepRequestKey(&record.Found); err != nil {
		return nil, err
	}
	if err := d.SaveSecrets(*o.Keys, credentials); err != nil {
		return nil, err
	}

	// 2. The state.
	initial, err := o.initialState(id, record)
	if err != nil {
		return nil, err
	}
	if err := disk.MakeAll(d.Disk, d.File("raft")); err != nil {
		return nil, err
	}

	img, err := initial.write(d.Disk, d.File("raft"))
	if err != nil {
		return nil, err
	}
	if img.DataDigest() != o.Archive.Manifest.Digest {
		return nil, store.Errorf(store.CodeIntegrity, "the state comes to digest %.12s, that of the archive is %.12s", img.DataDigest(), o.Archive.Manifest.Digest)
	}

	// 3. Who the node is.
	id.Phase = home.PhaseMember
	return id, d.Save(id)
}

// keepRequestKey gives the new cluster the request key of the archive, with which the marks of
// client secrets are made: without it every secret that a manifest names would count as a new one.
// A key that the given cluster keys do not open is replaced.
func (o *Offline) keepRequestKey(found *mutation.Found) error {
	archived := records.Found(o.Archive.Image)
	var key pki.RequestKey
	if archived.RequestKey == nil { // it was made of the cluster key
		i := slices.IndexFunc(o.Keys.Keys(), func(k pki.ClusterKey) bool { return k.ID() == archived.KeyID })
		if i < 0 {
			return nil
		}
		key = o.Keys.Keys()[i].RequestKey()
	} else {
		plain, err := o.Keys.Open(*archived.RequestKey, records.RequestKeyLabel, archived.ClusterID)
		if err != nil {
			return nil
		}
		defer clear(plain)
		key, err = pki.ParseRequestKey(plain)
		if err != nil {
			return err
		}
	}

	sealed, err := o.Keys.First().Seal(key[:], records.RequestKeyLabel, found.ClusterID)
	if err != nil {
		return err
	}
	found.RequestKey = &sealed
	return nil
}

// initialState returns the state of the archive, and the command that founds the cluster.
func (o *Offline) initialState(id *home.Identity, record *founding.Record) (*initialState, error) {
	// The cluster starts at the level of the archive, whose documents may need it.
	level := max(o.Archive.Manifest.Level, mutation.FoundingLevel)
	record.Found.Level = level
	mutations, err := record.Mutations()
	if err != nil {
		return nil, err
	}

	img := o.image()

	// The first start of the node knows where it listens, and corrects the address.
	const address = "127.0.0.1:7700"
	return &initialState{
		clusterID: id.ClusterID,
		image:     img,
		self: raft.Server{
			Suffrage: raft.Voter,
			ID:       raft.ServerID(id.NodeID),
			Address:  records.JoinAddress(id.NodeID, address),
		},
		command: &mutation.Command{
			Op:        string(mutation.SysFound),
			Actor:     core.System,
			Level:     level,
			Time:      max(store.TimeOf(o.Now), img.Counters().Time+1),
			Mutations: mutations,
		},
		term: 1,
	}, nil
}

// image returns the tenants, keys and revocation record of the archive. Requests from before the archive
// count as too old to be known: it may hold what became of them.
func (o *Offline) image() *store.Image {
	tx := store.NewImage().Begin()
	for _, prefix := range []string{"tenants/", "keys/"} {
		for doc := range o.Archive.Image.Scan(prefix) {
			tx.LoadDoc(doc)
		}
	}
	for doc := range o.Archive.Image.Scan(revocation.Prefix) {
		_ = tx.Load(doc.Path, doc.Bytes) // reading the archive has loaded it in the same way
	}

	// Its time may be ahead, because a clock was wrong.
	counters := o.Archive.Image.Counters()
	begin := min(counters.Time, store.TimeOf(o.Now))
	initial := store.Counters{
		Revision: cmp.Or(counters.Revision, o.Archive.Manifest.Revision),
		Time:     begin,
		Horizon:  begin,
	}
	if o.Archive.Manifest.Level > mutation.FoundingLevel {
		initial.Level = o.Archive.Manifest.Level // a build that cannot read the documents refuses the snapshot
	}
	tx.SetCounters(initial)
	img, _ := tx.Freeze(1, 1)
	return img
}
