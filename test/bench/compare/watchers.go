package main

import (
	"cmp"
	"context"
	"errors"
	"io"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// watch starts count watchers of a tenant's keys, evenly spread over the nodes. Like a mirror, each
// has its own TLS connection with a client certificate.
func (e *etcd) watch(ctx context.Context, tenant string, count int) (*receivers, error) {
	r := newReceivers(count)
	_, err := nodes.Callers(setupConcurrency, nodes.Numbers(0, count), func(_, i int) error {
		client, err := e.dial(e.endpoints[i%len(e.endpoints)])
		if err != nil {
			return err
		}
		responses := client.Watch(ctx, "tenants/"+tenant+"/", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
		next := func() error {
			response, ok := <-responses
			if !ok {
				return cmp.Or(ctx.Err(), io.EOF)
			}
			for _, event := range response.Events {
				r.received(string(event.Kv.Key))
			}
			return response.Err()
		}

		if err := next(); err != nil { // the first response confirms the watch
			client.close()
			return err
		}
		r.start(client.Close, next)
		return nil
	})
	if err != nil {
		return nil, errors.Join(err, r.close())
	}
	return r, nil
}
