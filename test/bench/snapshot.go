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

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	savesBeside = 5
	alone       = 5 * time.Second // before the first of them
	between     = 2 * time.Second
	raftsOwn    = 4 * time.Minute // the nodes of this bench look after 30 to 60 s whether a snapshot is due; with groups of writes it takes two looks
)

// snapshots measures writes while somebody saves the state, and while nodes take
// the snapshots that raft wants.
func (b *bench) snapshots() error {
	for _, callers := range []int{1, 64} {
		if err := b.beside(callers); err != nil {
			return fmt.Errorf("%d callers: %w", callers, err)
		}
	}
	return nil
}

// reads lets one caller read until every node has taken a snapshot of its own, and looks afterwards
// at what went on meanwhile. The nodes have something to save, and nobody writes any more.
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
		_, err := client.Get(context.Background(), rpc.GetArgs{Kind: "client", Tenant: nodes.Tenant(i), Name: nodes.ClientID(i)})
		return err
	})
	if err != nil {
		return err
	}
	b.results.beside("read", "1 reader", l, nil, own, b.Nodes)
	return nil
}

// beside lets callers write all the time, and looks afterwards at what went on
// meanwhile. It goes on until every node has taken a snapshot of its own.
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
			case <-late: // who is late is left out of the table below, by name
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

// while lets callers change clients until do has returned. number counts the changes.
func (b *bench) while(callers int, number *atomic.Int64, do func() error) (nodes.Load, error) {
	return during(number, func(next func() (int, bool)) (nodes.Load, error) { return b.write(callers, callers, next, b.update) }, do)
}

// during makes calls, each with the next number, until do has returned.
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

// saves saves the state some times, at the node.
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

// update changes one of the clients, another one each time.
func (b *bench) update(i int) *mutation.Request {
	k := i * 7919 % b.made // 7919: not in the order in which they were made
	return &mutation.Request{Op: mutation.OpClientUpdate, Tenant: nodes.Tenant(k), Name: nodes.ClientID(k), Patch: json.RawMessage(fmt.Sprintf(`{"description":"change %d"}`, i))}
}
