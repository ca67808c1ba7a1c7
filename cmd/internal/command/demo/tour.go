//go:build linux || darwin

package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// tour runs the demo's steps. Each one prints only what it has observed, and fails if that is not what it announced.
func (d *demo) tour(ctx context.Context, provider net.Listener) error {
	if err := d.changeClient(ctx); err != nil {
		return err
	}
	killed, err := d.failOver(ctx)
	if err != nil {
		return err
	}
	if err := d.restoreTenant(ctx); err != nil {
		return err
	}
	if err := d.restartNode(ctx, killed); err != nil {
		return err
	}
	return d.revokeSecret(ctx, provider)
}

// changeClient changes a client, and shows the change in the files of all nodes.
func (d *demo) changeClient(ctx context.Context) error {
	if err := d.step("1. A change reaches the files of all three nodes, with these delays."); err != nil {
		return err
	}
	d.cluster.poll() // record the files before the change
	if _, err := d.echoAndRun(ctx, "client", "update", "web", "-t", "acme", "--redirect-uri", "https://acme.example/new", "--wait"); err != nil {
		return err
	}
	arrivals := d.cluster.poll()
	if len(arrivals) != demoNodes {
		return fmt.Errorf("the change reached only %d of %d nodes", len(arrivals), demoNodes)
	}
	return d.printArrivals(arrivals)
}

// failOver kills the leader, and measures the time until the next write has succeeded. It returns the killed node.
func (d *demo) failOver(ctx context.Context) (*demoNode, error) {
	old, err := d.cluster.leader(ctx)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(
		d.step("2. The leader, "+old.name+", is killed. The next write still succeeds."),
		d.echo("kill", "-9", strconv.Itoa(old.process.Process.Pid)),
	); err != nil {
		return nil, err
	}

	began := time.Now()
	if err := d.cluster.kill(old); err != nil {
		return nil, err
	}
	out, err := d.echoAndRun(ctx, "scope", "create", "orders:read", "-t", "acme")
	if err != nil {
		return nil, err
	}
	pause := time.Since(began)

	successor, err := d.cluster.leader(ctx)
	if err != nil {
		return nil, err
	}
	if err := d.quote(out, "scope/"); err != nil {
		return nil, err
	}
	return old, d.conclude("%s is the new leader. Writes paused for %.1f s.", successor.name, pause.Seconds())
}

// restoreTenant saves an archive, deletes a tenant, and restores it.
func (d *demo) restoreTenant(ctx context.Context) error {
	if err := d.step("3. A tenant is deleted by mistake, and restored from a backup."); err != nil {
		return err
	}
	before, err := d.cluster.readTenant(ctx)
	if err != nil {
		return err
	}

	for _, c := range []struct {
		command string
		quoted  []string // prefixes of the output lines to show
	}{
		{"snapshot save backup.tgz", nil},
		{"snapshot inspect backup.tgz", []string{"file ", "contents "}},
		{"tenant delete acme --yes", []string{"tenant/acme deleted"}},
		{"restore backup.tgz -t acme --yes", nil},
	} {
		out, err := d.echoAndRun(ctx, strings.Fields(c.command)...)
		if err != nil {
			return err
		}
		if err := d.quote(out, c.quoted...); err != nil {
			return err
		}
	}

	after, err := d.cluster.readTenant(ctx)
	if err != nil {
		return err
	}
	if err := after.checkRestored(before); err != nil {
		return err
	}
	return d.conclude("acme is back, with its clients (%s) and the same signing key.", strings.Join(after.clients, ", "))
}

// tenantContents has the IDs of the objects that the demo expects a restore to bring back.
type tenantContents struct {
	clients   []string
	activeKey string
}

// readTenant reads the contents of acme from the cluster.
func (d *demoCluster) readTenant(ctx context.Context) (tenantContents, error) {
	clients, err := d.run(ctx, "client", "list", "-t", "acme", "-o", "name")
	if err != nil {
		return tenantContents{}, err
	}
	keys, err := d.run(ctx, "key", "list", "-t", "acme", "-o", "json")
	if err != nil {
		return tenantContents{}, err
	}
	var list struct{ Items []struct{ KID, State string } }
	if err := json.Unmarshal([]byte(keys.stdout), &list); err != nil {
		return tenantContents{}, err
	}

	var contents tenantContents
	for name := range strings.FieldsSeq(clients.stdout) {
		contents.clients = append(contents.clients, path.Base(name))
	}
	for _, key := range list.Items {
		if key.State == "active" {
			contents.activeKey = key.KID
		}
	}
	return contents, nil
}

// checkRestored returns an error unless the tenant has the clients and the signing key that it had before.
func (c tenantContents) checkRestored(before tenantContents) error {
	if len(c.clients) == 0 || !slices.Equal(c.clients, before.clients) {
		return fmt.Errorf("the restored tenant has the clients %q, and had %q", c.clients, before.clients)
	}
	if c.activeKey == "" || c.activeKey != before.activeKey {
		return fmt.Errorf("the restored tenant has the signing key %q, and had %q", c.activeKey, before.activeKey)
	}
	return nil
}

// restartNode starts the killed node, and waits until all nodes have the same files.
func (d *demo) restartNode(ctx context.Context, n *demoNode) error {
	if err := d.step("4. The killed node returns, and catches up."); err != nil {
		return err
	}
	n.args = []string{"node", "--name", n.name, "--data-dir", n.name, "--listen", "127.0.0.1:0"} // a member needs no --join
	if err := d.echo("cpctl", strings.Join(n.args, " "), "&"); err != nil {
		return err
	}
	if err := d.cluster.launchAndWait(ctx, n); err != nil {
		return err
	}
	if _, err := d.echoAndRun(ctx, "cluster", "health", "--wait", "--can-lose", "1"); err != nil {
		return err
	}

	// A node writes its files shortly after it has applied the log.
	deadline := time.After(demoTimeout)
	for {
		count, err := compareFiles(d.cluster.nodes)
		if err == nil {
			return d.conclude("All three nodes have the same %d files, apart from the marker .applied.", count)
		}
		select {
		case <-time.After(pollInterval):
		case <-deadline:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
