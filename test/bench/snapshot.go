package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	savesBeside = 5
	alone       = 5 * time.Second // delay before the first save
	between     = 2 * time.Second
	raftsOwn    = 4 * time.Minute // timeout for a Raft snapshot; nodes check every 30 to 60 s whether one is due, and may need two checks
)

// snapshots measures writes during "snapshot save" and during Raft's own snapshots.
func (b *bench) snapshots() error {
	for _, callers := range []int{1, 64} {
		if err := b.beside(callers); err != nil {
			return fmt.Errorf("%d callers: %w", callers, err)
		}
	}
	return nil
}

// reads measures the latency of a single reader during Raft snapshots. It writes
// enough to make a snapshot due, then reads until every node has taken one.
func (b *bench) reads() error {
	// An idle node takes a snapshot once an eighth of its documents have changed.
	if _, err := b.write(1, 64, nodes.Numbers(0, max(2*seeds, b.clients/4)), b.update); err != nil {
		return err
	}
	leader, _, err := b.leader()
	if err != nil {
		return err
	}
	client := nodes.Client(leader)
	defer client.Close()

	began, looked := time.Now(), time.Now()
	var own map[string][]span
	l, err := nodes.Callers(1, func() (int, bool) {
		if now := time.Now(); now.Sub(looked) > time.Second {
			looked = now
			own, err = b.raftSnapshots(began)
		}
		return 0, err == nil && len(own) < len(b.Nodes) && time.Since(began) < raftsOwn
	}, func(_, i int) error {
		_, err := client.Get(context.Background(), cluster.GetRequest{Kind: "client", Tenant: nodes.Tenant(i), Name: nodes.ClientID(i)})
		return err
	})
	if err != nil {
		return err
	}
	b.results.beside("read", "1 reader", l, nil, own, b.Nodes)
	return nil
}

// beside measures write latency during saves and Raft snapshots. It writes until every
// node has taken a Raft snapshot.
func (b *bench) beside(callers int) error {
	leader, _, err := b.leader()
	if err != nil {
		return err
	}
	began := time.Now()
	var saved []span
	var own map[string][]span
	l, err := b.while(callers, new(atomic.Int64), func() (err error) {
		saved, err = b.saves(leader, alone, between)
		for late := time.After(raftsOwn); err == nil && len(own) < len(b.Nodes); {
			if own, err = b.raftSnapshots(began); err != nil {
				break
			}
			select {
			case <-late: // the table lists the nodes that took no snapshot
				return nil
			case <-time.After(200 * time.Millisecond):
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	who := "1 writer"
	if callers > 1 {
		who = fmt.Sprintf("%d writers", callers)
	}
	b.results.beside("snapshot", who, l, saved, own, b.Nodes)
	return nil
}

// while updates clients from concurrent callers until do returns. number counts the
// updates.
func (b *bench) while(callers int, number *atomic.Int64, do func() error) (nodes.Load, error) {
	return during(number, func(next func() (int, bool)) (nodes.Load, error) { return b.write(callers, callers, next, b.update) }, do)
}

// during runs calls with increasing numbers until do returns.
func during(number *atomic.Int64, calls func(next func() (int, bool)) (nodes.Load, error), do func() error) (l nodes.Load, err error) {
	var over atomic.Bool
	var failed error
	var calling sync.WaitGroup
	calling.Go(func() {
		l, failed = calls(func() (int, bool) { return int(number.Add(1)), !over.Load() })
	})
	err = do()
	over.Store(true)
	calling.Wait()
	return l, errors.Join(failed, err)
}

// saves runs "snapshot save" several times and returns the intervals.
func (b *bench) saves(at *nodes.Node, before, between time.Duration) (all []span, err error) {
	pause := before
	for range savesBeside {
		time.Sleep(pause)
		from := time.Now()
		if _, err := nodes.Save(b.Binary, at.Server(), filepath.Join(b.Base, "beside.tgz")); err != nil {
			return nil, err
		}
		all, pause = append(all, span{from, time.Now()}), between
	}
	return all, nil
}

// update returns a request that updates a different client for each i.
func (b *bench) update(i int) *mutation.Request {
	k := i * 7919 % b.made // a prime stride avoids creation order
	return &mutation.Request{Op: mutation.OpClientUpdate, Tenant: nodes.Tenant(k), Name: nodes.ClientID(k), Patch: json.RawMessage(fmt.Sprintf(`{"description":"change %d"}`, i))}
}
