package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// etcdWithFiles is etcd with one watcher for each member, which publishes every value as a file, as a cpctl node
// does. No write waits for the watchers. They run in this process, so their CPU time is not in the table.
type etcdWithFiles struct {
	*etcd
	files      string // parent of the watchers' directories
	publishers []*publisher
}

// A publisher writes the values that one member reports.
type publisher struct {
	client   oneOfEtcd
	revision atomic.Int64  // of the last value that it has written
	stopped  chan struct{} // is closed after err is set
	err      error
}

func foundEtcdWithFiles(base, files, binary string, value []byte) (*etcdWithFiles, error) {
	cluster, err := foundEtcd(base, binary, value, nil)
	if err != nil {
		return nil, err
	}
	e := &etcdWithFiles{etcd: cluster, files: files}
	for i, endpoint := range e.endpoints {
		client, err := e.dial(endpoint)
		if err != nil {
			e.end()
			return nil, err
		}
		p := &publisher{client: client, stopped: make(chan struct{})}
		e.publishers = append(e.publishers, p)
		go func() {
			defer close(p.stopped)
			p.err = p.publish(filepath.Join(files, fmt.Sprint("files", i+1)))
		}()
	}
	return e, nil
}

// publish writes each value under a temporary name, and moves it into place. It always returns an error.
func (p *publisher) publish(root string) error {
	created := map[string]bool{} // directories
	for change := range p.client.Watch(context.Background(), "tenants/", clientv3.WithPrefix(), clientv3.WithRev(1)) {
		if err := change.Err(); err != nil {
			return err
		}
		for _, event := range change.Events {
			path := filepath.Join(root, string(event.Kv.Key))
			if dir := filepath.Dir(path); !created[dir] {
				if err := os.MkdirAll(dir, 0o700); err != nil {
					return err
				}
				created[dir] = true
			}
			if err := errors.Join(os.WriteFile(path+".tmp", event.Kv.Value, 0o600), os.Rename(path+".tmp", path)); err != nil {
				return err
			}
			p.revision.Store(event.Kv.ModRevision)
		}
	}
	return errors.New("the watch has ended")
}

// drain waits until every watcher has written the newest value.
func (e *etcdWithFiles) drain(ctx context.Context) error {
	newest, err := e.publishers[0].client.Get(ctx, key(0))
	if err != nil {
		return err
	}
	for i, p := range e.publishers {
		for p.revision.Load() < newest.Header.Revision {
			select {
			case <-p.stopped:
				return fmt.Errorf("watcher %d: %w", i+1, p.err)
			case <-ctx.Done():
				return fmt.Errorf("watcher %d has only reached revision %d of %d", i+1, p.revision.Load(), newest.Header.Revision)
			case <-time.After(time.Millisecond):
			}
		}
	}
	return nil
}

func (e *etcdWithFiles) name() string { return "etcd+files" }

func (e *etcdWithFiles) twin(number int) (system, error) {
	return foundEtcdWithFiles(fmt.Sprint(e.base, "-", number), fmt.Sprint(e.files, "-", number), e.binary, e.value)
}

func (e *etcdWithFiles) end() {
	for _, p := range e.publishers {
		p.client.close()
		<-p.stopped
	}
	e.etcd.end()
}

// againstEtcdWithFiles measures writes that both systems publish as files.
func (p plan) againstEtcdWithFiles(r *report, base string) error {
	binary, err := p.etcdBinary(base)
	if err != nil {
		return err
	}
	ours, err := foundCpctl(filepath.Join(base, "cf"), p.files, "cpctl")
	if err != nil {
		return fmt.Errorf("cpctl: %w", err)
	}
	defer ours.end()
	theirs, err := foundEtcdWithFiles(filepath.Join(base, "ef"), filepath.Join(cmp.Or(p.files, base), "ef"), binary, ours.stored)
	if err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	defer theirs.end()
	if err := head(base, ours, theirs.version+" with files"); err != nil {
		return err
	}
	return p.measure(r, ours, theirs, "files")
}
