package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/internal/activity/audit"
	"github.com/cpctl/cpctl/internal/activity/history"
	"github.com/cpctl/cpctl/internal/base/disk"
	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/base/slowhash"
	"github.com/cpctl/cpctl/internal/base/testhook"
	"github.com/cpctl/cpctl/internal/node/budget"
	"github.com/cpctl/cpctl/internal/node/clustertime"
	"github.com/cpctl/cpctl/internal/node/core"
	"github.com/cpctl/cpctl/internal/node/diskspace"
	"github.com/cpctl/cpctl/internal/node/founding"
	"github.com/cpctl/cpctl/internal/node/leadership"
	"github.com/cpctl/cpctl/internal/node/members"
	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/internal/node/propose"
	"github.com/cpctl/cpctl/internal/node/raftlog"
	"github.com/cpctl/cpctl/internal/node/raftsnap"
	"github.com/cpctl/cpctl/internal/node/reconcile"
	"github.com/cpctl/cpctl/internal/node/recovery"
	"github.com/cpctl/cpctl/internal/node/restore"
	"github.com/cpctl/cpctl/internal/node/staging"
	"github.com/cpctl/cpctl/internal/node/transport"
	"github.com/cpctl/cpctl/internal/node/write"
	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

// Open starts the node in cfg.Dir. In an empty directory, it creates a single-node cluster, or joins
// an existing one if cfg.Join is set. Otherwise it restarts the member that owns the directory. It
// returns once the state is as recent as before the last stop, without waiting for peers. It
// returns [store.ErrRefused] for a copy of a running member's directory.
//
// A Node is only the Raft part of a member. It has no socket and no RPC server, so commands, mirrors
// and new members cannot reach it, and it keeps no history or audit log. To run a complete member in
// your program, use package [github.com/cpctl/cpctl/pkg/embedded].
func Open(ctx context.Context, cfg Config) (n *Node, err error) {
	cfg = cfg.withDefaults()
	if err := checkConfig(cfg); err != nil {
		return nil, err
	}

	if err := diskspace.CheckNewFilesDir(cfg.Dir, cfg.FilesDir); err != nil {
		return nil, err
	}
	if err := nodedir.CheckUnlock(cfg.Dir, cfg.Unlock); err != nil {
		return nil, err
	}
	dir, err := nodedir.Open(cfg.disk, cfg.Dir, cfg.Group != 0)
	if err != nil {
		return nil, err
	}
	dir.Unlock = cfg.Unlock
	if dir.Warning != "" {
		cfg.Log.Warn("the data directory is accessible to other users", "path", cfg.Dir, "reason", dir.Warning)
	}
	n = &Node{
		cfg:               cfg,
		dir:               dir,
		closing:           make(chan struct{}),
		failed:            make(chan struct{}),
		leadershipChanges: make(chan bool, 64),
		deposed:           make(chan struct{}, 1),
		restart:           make(chan string, 1),
		pollNow:           make(chan struct{}, 1),
		pauses:            make(chan raftPause),
		peers:             members.NewTable(cfg.behind),

		snapshotWanted: make(chan struct{}, 1),
	}
	n.losses = members.Losses{Peers: n.peers, Log: cfg.Log}
	cfg.Record = n.withTenantUID(cfg.Record)
	n.cfg.Record = cfg.Record
	n.alive, n.stop = context.WithCancel(network.NewContext(context.Background(), n.network()))
	opened := n // keep a reference for cleanup, because returning an error sets n to nil
	defer func() {
		if err != nil {
			err = opened.addRecoveryHint(err)
			opened.closeAfterFailedOpen()
		}
	}()

	// 1. Load the node's identity, or create or join a cluster.
	birth, err := n.loadOrCreateIdentity(ctx)
	if err != nil {
		return nil, err
	}

	// 2. Create the components. None of them reads the state yet.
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

	stagingLock := new(staging.Lock)
	n.archives = n.newKeptArchives()
	save := func(img *store.Image) (*cluster.Saved, error) {
		path, err := n.archives.restores.Save(img)
		if err != nil {
			return nil, err
		}
		return &cluster.Saved{Node: n.Name(), Path: path}, nil
	}
	n.restorer = restore.New(restore.Options{
		Node:        host{n},
		Keys:        n.keys,
		StagingLock: stagingLock,
		HasRoom:     n.CheckDiskSpace,
		LeastRoom:   func() (diskspace.Voter, bool) { return n.disk.Least() },
		Save:        save,
		Release:     n.archives.restores.Release,
		Clock:       cfg.Now,
		Log:         cfg.Log,
	})
	n.budget = budget.New(cfg.HistoryBudget, cfg.Now)
	hashes := slowhash.New(runtime.GOMAXPROCS(0))
	n.writer = write.New(write.Options{
		Hashes:  hashes,
		Node:    host{n},
		Keys:    n.keys,
		Clock:   n.clock,
		Gate:    &n.restorer.Writers,
		HasRoom: n.CheckDiskSpace,
		Log:     cfg.Log,
		Record:  cfg.Record,
		Budget:  n.budget,

		Deletions: n.archives.deletions,
	})

	n.manifests = reconcile.New(reconcile.Options{
		Hashes:      hashes,
		Node:        host{n},
		Keys:        n.keys,
		Gate:        &n.restorer.Writers,
		StagingLock: stagingLock,
		Clock:       n.clock.ForCommand,
		HasRoom:     n.CheckDiskSpace,
		Save:        save,
		Release:     n.archives.restores.Release,
		Log:         cfg.Log,
		Budget:      n.budget,

		History:   cfg.History,
		Deletions: n.archives.deletions,
	})

	// 3. Load the state and start Raft.
	if err := n.openState(); err != nil {
		return nil, err
	}
	n.loadBaseline()
	n.ownCertificate.Prepare()
	if err := n.openRaft(birth != nil); err != nil {
		return nil, err
	}
	_, listed := members.Find(n.Members(), n.self.NodeID)
	n.newcomer = !listed

	n.proposer = propose.New(propose.Options{
		Clock:   n.clock.ForCommand,
		Append:  n.appendEntry,
		Level:   n.level,
		Charge:  n.disk.Charge,
		Release: n.disk.Release,
		Before:  cfg.beforePropose,
	})

	// 4. Start the background goroutines.
	joining, admitted := n.self.Phase == nodedir.PhaseJoining, n.admitted // read before a goroutine can change them
	n.done.Go(n.proposer.Run)
	n.done.Go(func() { n.trackLeadership(birth) })
	n.done.Go(n.watch)
	currentTransport := func() *transport.Transport { return n.raftInstance.Load().transport }
	n.done.Go(func() { transport.WatchSilence(n.closing, n.cfg.HeartbeatTimeout, currentTransport, n.cfg.Log) })
	n.done.Go(func() { transport.WatchDistance(n.closing, n.cfg.HeartbeatTimeout, currentTransport, n.cfg.Log) })
	host{n}.Go(func(ctx context.Context) {
		if err := n.settleWhenReady(ctx); err != nil {
			n.fail(err)
		}
	})
	host{n}.Go(n.watchDisk)
	host{n}.Go(n.keepFresh)
	host{n}.Go(n.replaceDeletedSnapshots)
	host{n}.Go(n.handover.WatchTransfers)
	reporter := leadership.Reporter{
		Self:   n.self.NodeID,
		Leader: n.Leader,
		NameOf: n.NameOf,
		Term:   host{n}.Term,
		Log:    cfg.Log,

		Unreachable: n.unreachableVoters,
	}
	host{n}.Go(reporter.Run)
	n.done.Go(func() { n.ownCertificate.CloseRevoked(n.alive) })
	host{n}.Go(raftlog.Limit{
		Store:    n.logs,
		Kept:     cfg.keptLog,
		Snapshot: n.snapshotNow,
		Due:      n.fsm.SnapshotDue,
		// A snapshot taken now would include the staged documents.
		Paused: func() bool { return n.Image().OpenStage() != nil },
		Log:    cfg.Log,
	}.Run)
	n.done.Go(func() { n.ownCertificate.KeepValid(n.alive, n.issuer.RenewOwn) })
	host{n}.Go(n.keys.Watch)
	n.done.Go(func() { n.divergence.Run(n.alive) })
	n.done.Go(func() { n.divergence.RunRepairs(n.alive) })
	if joining {
		host{n}.Go(n.membership.Join)
	} else if !admitted {
		host{n}.Go(n.membership.ResumeJoin)
	}
	if cfg.Stop == nil {
		go n.closeOnFailure()
	}
	return n, nil
}

// withDefaults returns c with defaults for its unset fields.
func (c Config) withDefaults() Config {
	if c.Name == "" {
		c.Name, _ = os.Hostname()
		c.hostName = true
	}
	if c.Listen == "" {
		c.Listen = "127.0.0.1:7700"
		c.defaultListen = true
	}
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	if c.Now == nil {
		c.Now = time.Now
	}
	c.disk = disk.Or(c.disk)
	if c.space == nil {
		c.space = testhook.DiskSpace
	}
	if c.space == nil {
		c.space = diskspace.Space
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
		c.SnapshotInterval = 10 * time.Minute // raftlog.Limit triggers snapshots too
		if c.SnapshotThreshold != 0 {         // an explicit threshold should take effect promptly
			c.SnapshotInterval = 30 * time.Second
		}
	}
	c.SnapshotThreshold = cmp.Or(c.SnapshotThreshold, 1024)
	// With fewer entries, a slow follower could need one snapshot after another.
	c.TrailingLogs = max(cmp.Or(c.TrailingLogs, 4096), testhook.MinTrailingLogs)
	c.HeartbeatTimeout = cmp.Or(c.HeartbeatTimeout, transport.DefaultTimeout)
	// Raft rejects an election timeout below the heartbeat timeout.
	c.ElectionTimeout = cmp.Or(c.ElectionTimeout, max(transport.DefaultTimeout, c.HeartbeatTimeout))
	c.standstill = cmp.Or(c.standstill, standstillPatience)
	c.behind = cmp.Or(c.behind, members.DefaultLagPatience)
	c.CertTTL = cmp.Or(c.CertTTL, founding.DefaultCertTTL)
	return c
}

// timings returns the timings of Raft.
func (c Config) timings() transport.Timings {
	return transport.Timings{Heartbeat: c.HeartbeatTimeout, Election: c.ElectionTimeout,
		SnapshotInterval: c.SnapshotInterval, SnapshotThreshold: c.SnapshotThreshold, TrailingLogs: c.TrailingLogs}
}

// loadOrCreateIdentity loads this node's identity, or creates one in an empty directory. For a new cluster, it
// returns the initial records that still have to be committed.
func (n *Node) loadOrCreateIdentity(ctx context.Context) (*founding.Record, error) {
	recovered, err := recovery.Finish(n.dir)
	if err != nil {
		return nil, err
	}
	if recovered != nil {
		n.cfg.Log.Warn("finished an interrupted recovery",
			"cluster", recovered.ClusterID, "generation", recovered.Generation, "log of before", recovered.Aside)
		excluded := cmp.Or(strings.Join(recovered.Behind, ", "), "none")
		n.cfg.Record(audit.Event{
			Actor:    core.System,
			Type:     "recover",
			Target:   "node/" + recovered.Name,
			Result:   audit.OK,
			Index:    recovered.Index,
			Revision: recovered.Revision,
			Message:  fmt.Sprintf("generation %d, recovery %s; excluded members: %s; finished at startup", recovered.Generation, recovered.Recovery, excluded),
		})
	}

	if err := n.checkStopMarkers(); err != nil {
		return nil, err
	}
	if _, err := os.Lstat(n.dir.File(nodedir.OfflineFile)); err == nil {
		return nil, store.Errorf(store.CodeRefused, "the restore of an archive into %s was interrupted", n.dir.Path).
			WithHint("run it again, which also cleans up the partial restore: cpctl restore FILE --offline --data-dir %s", store.ShellWord(n.dir.Path))
	}

	id, err := n.dir.Load() // load before any cleanup, in case this is not a data directory
	if err != nil {
		return nil, err
	}
	if err := cleanUpAfterCrash(n.dir); err != nil {
		return nil, err
	}
	if err := n.dir.CheckModes(); err != nil {
		return nil, err
	}
	if err := members.CheckNotGone(n.dir, id); err != nil {
		return nil, err
	}
	// A crash right after initialization may have left founding.json behind.
	if id != nil && id.Phase != nodedir.PhaseFounding {
		if err := disk.Remove(n.cfg.disk, n.dir.File(founding.File)); err != nil {
			return nil, err
		}
	}
	if _, err := os.Lstat(n.dir.File(members.ApplicantFile)); err == nil {
		switch {
		case id != nil: // a crash right after enrollment may have left the file of the join attempt
			if err := disk.Remove(n.cfg.disk, n.dir.File(members.ApplicantFile)); err != nil {
				return nil, err
			}
		case n.cfg.Join == nil:
			return nil, store.Errorf(store.CodeInvalid, "the node in this data directory has not finished joining an existing cluster").
				WithHint("start the node with --join to finish joining; to create a new cluster, use an empty directory")
		}
	}

	if id == nil {
		err = n.checkNewcomer()
	} else {
		n.warnIfRenamed(id)
	}
	if err != nil {
		return nil, err
	}

	var birth *founding.Record
	switch {
	case id == nil && n.cfg.Join == nil && n.cfg.NonVoter:
		return nil, store.Errorf(store.CodeInvalid, "a non-voter cannot create a cluster").
			WithHint("use --join to join an existing cluster")
	case id == nil && n.cfg.Join == nil && n.cfg.Founder != "" && n.cfg.Founder != n.cfg.Name:
		return nil, store.Errorf(store.CodeRefused, "node %q has no data, and only %q may create a cluster (--founder)", n.cfg.Name, n.cfg.Founder).
			WithHint("join the cluster with --join and --token-file; on Kubernetes, add the component three-nodes")
	case id == nil && n.cfg.Join == nil:
		n.port, err = port.Open(n.network(), n.cfg.Listen) // do not create a cluster if the port is unavailable
		if err != nil {
			return nil, err
		}
		id, birth, err = founding.Begin(n.dir, n.cfg.Name, n.cfg.CertTTL, n.cfg.Now())
		if err != nil {
			return nil, fmt.Errorf("create a cluster: %w", err)
		}
		n.cfg.Log.Info("created a new cluster", "cluster", id.ClusterID, "node", id.NodeID)
		if birth.Keep != nil {
			n.cfg.Log.Warn("cluster.key has two keys, so the first rekey retires only the second; to replace both, run cpctl cluster rekey twice",
				"first", birth.Found.KeyID, "second", birth.Keep.Key.ID)
		}
	case id == nil:
		id, err = n.enrol(ctx)
		if err != nil {
			return nil, err
		}
	case n.cfg.Join != nil && id.Phase != nodedir.PhaseJoining:
		n.cfg.Log.Info("this data directory already belongs to a cluster: --token-file is ignored, and --join is used only to find other members",
			"cluster", id.ClusterID, "node", id.NodeID)
	}

	if id.Phase == nodedir.PhaseJoining && n.cfg.Join == nil {
		return nil, store.Errorf(store.CodeInvalid, "the node in this data directory has not finished joining cluster %s; start the node with --join to finish joining",
			id.ClusterID)
	}
	if id.Phase == nodedir.PhaseFounding && birth == nil {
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
	cfg.NoSnapshotRestoreOnStart = true // openState has restored it and replayed the log
	cfg.NoLegacyTelemetry = true
	cfg.ShutdownOnRemove = true
	cfg.NotifyCh = n.leadershipChanges
	return cfg
}

// closeAfterFailedOpen closes what a failed Open has opened.
func (n *Node) closeAfterFailedOpen() {
	if r := n.raftInstance.Load(); r != nil {
		_ = r.stop() // Open reports the error that matters
	}
	if n.mux != nil {
		n.mux.Close()
	}
	if n.port != nil {
		n.port.Close()
	}
	if n.files != nil {
		n.files.Close()
	}
	n.filesLocation.Close()
	if n.committed != nil {
		n.committed.Close()
	}
	if n.logs != nil {
		n.logs.Close()
	}
	n.dir.Close()
}

// cleanUpAfterCrash finishes or removes what a crash has left behind in a data directory.
func cleanUpAfterCrash(d *nodedir.Dir) error {
	if err := raftsnap.Tidy(d.Disk, d.File("raft", "snapshots")); err != nil {
		return err
	}
	return d.Tidy(recovery.UnfinishedRaft)
}
