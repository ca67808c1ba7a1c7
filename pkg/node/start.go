package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/history"
	"github.com/cpctl/cpctl/internal/testhook"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/disk"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/node/internal/clustertime"
	"github.com/cpctl/cpctl/pkg/node/internal/disks"
	"github.com/cpctl/cpctl/pkg/node/internal/founding"
	"github.com/cpctl/cpctl/pkg/node/internal/home"
	"github.com/cpctl/cpctl/pkg/node/internal/leadership"
	"github.com/cpctl/cpctl/pkg/node/internal/manifests"
	"github.com/cpctl/cpctl/pkg/node/internal/members"
	"github.com/cpctl/cpctl/pkg/node/internal/port"
	"github.com/cpctl/cpctl/pkg/node/internal/propose"
	"github.com/cpctl/cpctl/pkg/node/internal/raftlog"
	"github.com/cpctl/cpctl/pkg/node/internal/raftsnap"
	"github.com/cpctl/cpctl/pkg/node/internal/recovery"
	"github.com/cpctl/cpctl/pkg/node/internal/restore"
	"github.com/cpctl/cpctl/pkg/node/internal/staging"
	"github.com/cpctl/cpctl/pkg/node/internal/transport"
	"github.com/cpctl/cpctl/pkg/node/internal/write"
	"github.com/cpctl/cpctl/pkg/store"
)

// Open starts the node in cfg.Dir: a new cluster of one in an empty directory,
// or with cfg.Join a new member of an existing one; else the member that the
// directory belongs to, to which cfg.Join means nothing. It returns when the node
// has all that it showed before its last stop, with or without peers.
func Open(ctx context.Context, cfg Config) (n *Node, err error) {
	cfg = cfg.withDefaults()
	if err := checkConfig(cfg); err != nil {
		return nil, err
	}

	if err := disks.CheckNewFilesDir(cfg.Dir, cfg.FilesDir); err != nil {
		return nil, err
	}
	dir, err := home.Open(cfg.disk, cfg.Dir, cfg.Group != 0)
	if err != nil {
		return nil, err
	}
	if dir.Warning != "" {
		cfg.Log.Warn("the data directory is open to others", "path", cfg.Dir, "reason", dir.Warning)
	}
	n = &Node{
		cfg:     cfg,
		dir:     dir,
		closing: make(chan struct{}),
		notes:   make(chan bool, 64),
		deposed: make(chan struct{}, 1),
		restart: make(chan string, 1),
		look:    make(chan struct{}, 1),
		pauses:  make(chan raftPause),
		peers:   members.NewTable(cfg.behind),
	}
	cfg.Record = n.withTenantUID(cfg.Record)
	n.cfg.Record = cfg.Record
	n.alive, n.stop = context.WithCancel(context.Background())
	opened := n // a return of an error sets n to nil
	defer func() {
		if err != nil {
			err = opened.advise(err)
			opened.release()
		}
	}()

	// 1. Who this node is. In an empty directory it founds a cluster or joins one.
	birth, err := n.become(ctx)
	if err != nil {
		return nil, err
	}

	// 2. The parts that need no state yet, and those that change it.
	n.clock = clustertime.New(clustertime.Options{
		ID:      n.self.NodeID,
		Now:     cfg.Now,
		Members: n.Members,
		Leads:   n.Leads,
		Asks:    cfg.Probe != nil,
		Go:      n.done.Go,
		Log:     cfg.Log,
	})
	n.openMembers()
	if err := n.loadCredentials(); err != nil {
		return nil, err
	}

	turn := new(staging.Turn)
	n.archives = n.newKeptArchives()
	save := func(img *store.Image) (*cluster.Saved, error) {
		path, err := n.archives.restores.Save(img)
		return &cluster.Saved{Node: n.Name(), Path: path}, err
	}
	n.restorer = restore.New(restore.Options{
		Node:      host{n},
		Keys:      n.keys,
		Levels:    n.levels,
		Turn:      turn,
		HasRoom:   n.Changeable,
		LeastRoom: func() (disks.Voter, bool) { return n.disk.Least() },
		Save:      save,
		Clock:     cfg.Now,
		Log:       cfg.Log,
	})
	n.writer = write.New(write.Options{
		Node:    host{n},
		Keys:    n.keys,
		Clock:   n.clock,
		Gate:    &n.restorer.Writers,
		Levels:  n.levels,
		HasRoom: n.Changeable,
		Log:     cfg.Log,
		Record:  cfg.Record,

		Deletions: n.archives.deletions,
	})

	n.manifests = manifests.New(manifests.Options{
		Node:    host{n},
		Keys:    n.keys,
		Gate:    &n.restorer.Writers,
		Turn:    turn,
		Levels:  n.levels,
		Clock:   n.clock.ForCommand,
		HasRoom: n.Changeable,
		Save:    save,
		Log:     cfg.Log,

		Deletions: n.archives.deletions,
	})

	// 3. The state, up to what this node has shown before, and raft on top of it.
	if err := n.openState(); err != nil {
		return nil, err
	}
	n.loadBaseline()
	n.holder.Prepare()
	if err := n.openRaft(birth != nil); err != nil {
		return nil, err
	}

	n.proposer = propose.New(propose.Options{
		Clock:   n.clock.ForCommand,
		Append:  n.appendEntry,
		Level:   n.level,
		Charge:  n.disk.Charge,
		Release: n.disk.Release,
		Before:  cfg.before,
	})

	// 4. What runs until the node stops.
	joining := n.self.Phase == home.PhaseJoining // before anybody may change it
	n.done.Go(n.proposer.Run)
	n.done.Go(func() { n.follow(birth) })
	n.done.Go(n.watch)
	n.done.Go(func() {
		transport.WatchSilence(n.closing, n.cfg.HeartbeatTimeout, func() *transport.Transport { return n.running.Load().transport }, n.cfg.Log)
	})
	host{n}.Go(n.watchDisk)
	host{n}.Go(n.handover.WatchTransfers)
	host{n}.Go(leadership.Reporter{Self: n.self.NodeID, Leader: n.Leader, NameOf: n.NameOf, Term: host{n}.Term, Log: cfg.Log}.Run)
	n.done.Go(func() { n.holder.CloseRevoked(n.alive) })
	host{n}.Go(raftlog.Limit{
		Store:    n.logs,
		Kept:     cfg.keptLog,
		Snapshot: n.snapshotNow,
		Due:      n.fsm.SnapshotDue,
		Paused:   func() bool { return n.Image().OpenStage() != nil }, // the snapshot would hold the staged documents, too
		Log:      cfg.Log,
	}.Run)
	n.done.Go(func() { n.holder.KeepValid(n.alive, n.issuer.RenewOwn) })
	host{n}.Go(n.keys.Watch)
	n.done.Go(func() { n.drift.Run(n.alive) })
	n.done.Go(func() { n.drift.RunRepairs(n.alive) })
	if joining {
		host{n}.Go(n.membership.Join)
	}
	return n, nil
}

// withDefaults fills in what was left out.
func (c Config) withDefaults() Config {
	if c.Name == "" {
		c.Name, _ = os.Hostname()
		c.hostName = true
	}
	c.Listen = cmp.Or(c.Listen, "127.0.0.1:7700")
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	if c.Now == nil {
		c.Now = time.Now
	}
	c.disk = disk.Or(c.disk)
	if c.space == nil {
		c.space = disks.Space
	}
	c.keptLog = cmp.Or(c.keptLog, raftlog.DefaultKeptBytes)
	if c.Record == nil {
		c.Record = func(audit.Event) {}
	}
	if c.Changed == nil {
		c.Changed = func(*history.Effect) {}
	}
	if c.Refused == nil {
		c.Refused = func(access.Actor, string, error) {}
	}
	c.MaxLevel = cmp.Or(c.MaxLevel, mutation.Level)
	if c.SnapshotInterval == 0 {
		c.SnapshotInterval = 10 * time.Minute // under load; see raftlog.Limit for the others
		if c.SnapshotThreshold != 0 {         // who gives a number of entries wants a snapshot soon after them
			c.SnapshotInterval = 30 * time.Second
		}
	}
	c.SnapshotThreshold = cmp.Or(c.SnapshotThreshold, 1024)
	c.TrailingLogs = max(cmp.Or(c.TrailingLogs, 4096), testhook.MinTrailingLogs) // fewer lets a slow follower loop on snapshots
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, transport.DefaultTimeout)
	c.ElectionTimeout = cmp.Or(c.ElectionTimeout, max(transport.DefaultTimeout, c.HeartbeatTimeout)) // raft takes no shorter one
	c.standstill = cmp.Or(c.standstill, standstillPatience)
	c.behind = cmp.Or(c.behind, members.DefaultLagPatience)
	c.CertTTL = cmp.Or(c.CertTTL, founding.DefaultCertTTL)
	return c
}

// timings returns the timings of raft.
func (c Config) timings() transport.Timings {
	return transport.Timings{Heartbeat: c.HeartbeatTimeout, Election: c.ElectionTimeout,
		SnapshotInterval: c.SnapshotInterval, SnapshotThreshold: c.SnapshotThreshold, TrailingLogs: c.TrailingLogs}
}

// become reads the identity of this node, and creates one in an empty directory. It returns the
// founding that still has to be put on record.
func (n *Node) become(ctx context.Context) (*founding.Record, error) {
	recovered, err := recovery.Finish(n.dir)
	if err != nil {
		return nil, err
	}
	if recovered != nil {
		n.cfg.Log.Warn("finished the recovery that was begun here", "cluster", recovered.ClusterID, "generation", recovered.Generation, "log of before", recovered.Aside)
	}

	if _, err := os.Lstat(n.dir.File(home.OfflineFile)); err == nil {
		return nil, store.Errorf(store.CodeRefused, "the restore of an archive into %s was cut short", n.dir.Path).
			WithHint("run it again, it removes what it has left: cpctl restore FILE --offline --data-dir %s", store.ShellWord(n.dir.Path))
	}

	id, err := n.dir.Load() // before anything is removed: it may be no data directory
	if err != nil {
		return nil, err
	}
	if err := tidy(n.dir); err != nil {
		return nil, err
	}
	if err := n.dir.CheckModes(); err != nil {
		return nil, err
	}
	if err := members.CheckNotGone(n.dir, id); err != nil {
		return nil, err
	}
	if id != nil && id.Phase != home.PhaseFounding { // left by a crash behind the last step of founding
		if err := disk.Remove(n.cfg.disk, n.dir.File(founding.File)); err != nil {
			return nil, err
		}
	}
	if _, err := os.Lstat(n.dir.File(members.ApplicantFile)); err == nil {
		switch {
		case id != nil: // likewise, of enrolment
			if err := disk.Remove(n.cfg.disk, n.dir.File(members.ApplicantFile)); err != nil {
				return nil, err
			}
		case n.cfg.Join == nil:
			return nil, store.Errorf(store.CodeInvalid, "this directory was on its way into a cluster that others have founded").
				WithHint("start it with --join to finish that; to found a new cluster, take an empty directory")
		}
	}

	if id == nil {
		err = n.checkNewcomer()
	} else {
		n.keepName(id)
	}
	if err != nil {
		return nil, err
	}

	var birth *founding.Record
	switch {
	case id == nil && n.cfg.Join == nil && n.cfg.NonVoter:
		return nil, store.Errorf(store.CodeInvalid, "a node without a vote cannot found a cluster").WithHint("name one to join with --join")
	case id == nil && n.cfg.Join == nil:
		n.port, err = port.Open(n.network(), n.cfg.Listen) // a node without a port is not founded
		if err != nil {
			return nil, err
		}
		id, birth, err = founding.Begin(n.dir, n.cfg.Name, n.cfg.CertTTL, n.cfg.Now())
		if err != nil {
			return nil, fmt.Errorf("found a cluster: %w", err)
		}
		n.cfg.Log.Info("founded a new cluster", "cluster", id.ClusterID, "node", id.NodeID)
	case id == nil:
		id, err = n.enrol(ctx)
		if err != nil {
			return nil, err
		}
	case n.cfg.Join != nil && id.Phase != home.PhaseJoining:
		n.cfg.Log.Info("this directory belongs to a cluster already: --join and --token-file are ignored, but that --join says where others may be", "cluster", id.ClusterID, "node", id.NodeID)
	}

	if id.Phase == home.PhaseJoining && n.cfg.Join == nil {
		return nil, store.Errorf(store.CodeInvalid, "this directory was on its way into cluster %s; start it with --join to finish that", id.ClusterID)
	}
	if id.Phase == home.PhaseFounding && birth == nil {
		birth = new(founding.Record)
		if _, err := n.dir.LoadRecord(founding.File, birth); err != nil {
			return nil, err
		}
	}
	n.self = id
	return birth, nil
}

func (n *Node) raftConfig() *raft.Config {
	cfg := n.cfg.timings().Raft()
	cfg.LocalID = raft.ServerID(n.self.NodeID)
	cfg.NoSnapshotRestoreOnStart = true // openState has done it, and gone further
	cfg.NoLegacyTelemetry = true
	cfg.ShutdownOnRemove = true
	cfg.NotifyCh = n.notes
	cfg.Logger = transport.NewLogger(n.cfg.Log)
	return cfg
}

// release closes what a failed Open has opened.
func (n *Node) release() {
	if n.mux != nil {
		n.mux.Close()
	}
	if n.port != nil {
		n.port.Close()
	}
	if n.files != nil {
		n.files.Close()
	}
	n.place.Close()
	if n.committed != nil {
		n.committed.Close()
	}
	if n.logs != nil {
		n.logs.Close()
	}
	n.dir.Close()
}

// tidy finishes or removes what a crash has left behind in a data directory.
func tidy(d *home.Dir) error {
	if err := raftsnap.Tidy(d.Disk, d.File("raft", "snapshots")); err != nil {
		return err
	}
	return d.Tidy(recovery.UnfinishedRaft)
}
