package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// watchedWrites compares the CPU time of a write on nodes with and without watchers. The writes are far
// enough apart that none of them share any work.
func (b *bench) watchedWrites() error {
	const watchers, writes = 60, 60
	return b.withClusters("watchers", 3, func(clusters []*bench) error {
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		var groups [][]*nodes.Node
		for _, c := range clusters {
			if err := c.applyLines(2, `{"kind":"tenant","slug":"t%[1]d"}`); err != nil {
				return err
			}
			groups = append(groups, c.Nodes)
		}
		for range watchers {
			for i, tenant := range []string{"t0", "t1"} {
				if err := watch(ctx, clusters[i].Nodes[0], tenant); err != nil {
					return err
				}
			}
		}

		used, err := cpuDuring(func() error {
			for i := range writes {
				for _, c := range clusters {
					if out, err := c.command("tenant", "update", "t1", "--display-name", fmt.Sprint("name ", i)).CombinedOutput(); err != nil {
						return fmt.Errorf("%w: %s", err, out)
					}
					time.Sleep(30 * time.Millisecond)
				}
			}
			return nil
		}, groups...)
		if err != nil {
			return err
		}
		alone := "no watchers: " + ms(used[2]/writes)
		b.results.compared("watchers", "CPU per write, 60 watchers of another tenant", ms(used[0]/writes), alone, float64(used[0])/float64(used[2]), atMost(1.2))
		b.results.compared("watchers", "CPU per write, 60 watchers of the same tenant", ms(used[1]/writes), alone, float64(used[1])/float64(used[2]), atMost(2))
		return nil
	})
}

// httpClient returns a client of the HTTP API at a node's socket.
func httpClient(n *nodes.Node) *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(n.Server(), "unix:"))
	}}}
}

// watch opens a stream of a tenant's changes, and discards them until ctx is done.
func watch(ctx context.Context, n *nodes.Node, tenant string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node/v1/changes?cursor=now&tenant="+tenant, nil)
	if err != nil {
		return err
	}
	r, err := httpClient(n).Do(req)
	if err != nil {
		return err
	}
	if r.StatusCode != http.StatusOK {
		r.Body.Close()
		return fmt.Errorf("watch: %s", r.Status)
	}
	go func() {
		defer r.Body.Close()
		io.Copy(io.Discard, r.Body) // ends with an error when ctx is done
	}()
	return nil
}
