package daemon

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/daemon/backup"
	"github.com/cpctl/cpctl/cmd/internal/daemon/monitor"
	"github.com/cpctl/cpctl/cmd/internal/daemon/web"
	"github.com/cpctl/cpctl/internal/query"
	"github.com/cpctl/cpctl/pkg/audit"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/node"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	defaultBackupEvery = time.Hour
	minBackupEvery     = time.Minute
)

// checkBackup checks the flags for backups.
func (f *Options) checkBackup() error {
	f.Backup.Every = time.Duration(f.BackupEvery)
	if f.Backup.Every == 0 {
		f.Backup.Every = defaultBackupEvery
	}

	switch {
	case f.Backup.Dir == "" && (f.BackupEvery != 0 || f.Backup.Exec != ""):
		return cli.Usagef("backups need a directory").WithHint("name it with --backup-dir DIR")
	case f.Backup.Every < minBackupEvery:
		return cli.Usagef("--backup-every %s is too short", f.Backup.Every).WithHint("at least %s", minBackupEvery)
	case f.Backup.Keep < 1 && f.Backup.Dir != "":
		return cli.Usagef("--backup-keep must be at least 1")
	}
	return nil
}

// checkAddress checks the form of a HOST:PORT for HTTP. Whether the node can listen there shows later, and does not
// keep it from starting.
func checkAddress(flag, address string) error {
	if address == "" {
		return nil
	}
	_, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	if err != nil {
		return cli.Usagef("%s: %v", flag, err).WithHint("it is HOST:PORT, such as 127.0.0.1:7780")
	}
	return nil
}

// readProxies reads --public-proxy.
func (f *Options) readProxies() (proxies []netip.Prefix, err error) {
	if f.PublicProxy == "" {
		return nil, nil
	}
	if f.Public == "" {
		return nil, cli.Usagef("--public-proxy needs --public").WithHint("say where the proxy finds this node: --public HOST:PORT")
	}

	for text := range strings.SplitSeq(f.PublicProxy, ",") {
		proxy, err := netip.ParsePrefix(text)
		if address, one := netip.ParseAddr(text); one == nil {
			proxy, err = address.Prefix(address.BitLen())
		}
		if err != nil {
			return nil, cli.Usagef("--public-proxy: %q is no range of addresses", text).
				WithHint("it is CIDR, such as 10.0.0.0/24 or 127.0.0.1, several with commas")
		}
		proxies = append(proxies, proxy)
	}
	return proxies, nil
}

// sideTasks are monitoring and backups. A node runs without them, and says if they fail.
type sideTasks struct {
	http    *monitor.Server // nil without --http
	public  *web.Server     // nil without --public, and before the node has found its cluster
	client  *rpc.Client     // with which it asks the node
	backups *backup.Keeper  // nil without --backup-dir, and before the node has found its cluster
}

// startSideTasks starts monitoring, so that it can be told from the outside that the process lives
// while the node looks for its cluster.
func (f *Options) startSideTasks(config node.Config) *sideTasks {
	t := new(sideTasks)
	if f.HTTP != "" {
		t.http = monitor.Serve(monitor.Options{Address: f.HTTP, Version: config.Version, Requests: &f.requests, Log: config.Log})
	}
	return t
}

// addBackups prepares the backups of a node.
func (t *sideTasks) addBackups(o backup.Options, n *node.Node, config node.Config) {
	if o.Dir == "" {
		return
	}
	o.Node = n
	o.Now = config.Now
	o.Log = config.Log
	t.backups = backup.New(o)
}

// run starts the backups, until ctx ends, and has monitoring show the node.
func (t *sideTasks) run(ctx context.Context, n *node.Node, s *rpc.Server, record *audit.Log, changes *changeRecord, socket string) {
	show := monitor.Running{Name: n.Name(), Figures: func() monitor.Figures {
		appends, took := n.LogAppends()
		return monitor.Figures{LogAppends: appends, LogAppendTime: took, CertificateEnd: n.CertificateEnd(), AuditLost: record.Lost(),
			HistoryLost: changes.lost(), KeysDue: keysDue(n.Image(), store.TimeOf(time.Now()))}
	}}
	if t.backups != nil {
		s.ShowBackups(t.backups.Last)
		show.Every = t.backups.Every
		show.Backup = func() (time.Time, string) { return t.backups.Last(), t.backups.Fault() }
		go t.backups.Run(ctx)
	}
	if t.http != nil {
		t.client = rpc.NewClient(rpc.Options{Servers: []string{"unix:" + socket}})
		show.Node = t.client
		t.http.Show(show)
	}
}

// maxPublicConns is how many connections of strangers are open at the same time.
const maxPublicConns = 512

// servePublic begins to answer everybody.
func (f *Options) servePublic(t *sideTasks, s *rpc.Server, config node.Config) {
	if f.Public != "" {
		t.public = web.Serve(web.Options{
			Address: f.Public, What: "public HTTP", Handler: s.Public(f.proxies), Conns: maxPublicConns, Log: config.Log,
		})
	}
}

// keysDue counts the tenants whose keys have to be rotated by hand, or whose keys the cluster should
// have made or rotated.
func keysDue(img *store.Image, now store.Time) (due int) {
	for doc, slug := range query.Tenants(img, "") {
		policy := doc.Head.(*store.Tenant).KeyPolicy
		keys := img.Get(store.KeysetPath(slug))
		if keys == nil && policy.Rotates || keys != nil && keys.Head.(*store.KeysetHead).Activated.Add(policy.RotationPeriod) <= now {
			due++
		}
	}
	return due
}

// fault names the side task that fails, "" if none does.
func (t *sideTasks) fault() string {
	switch {
	case t.backups != nil && t.backups.Fault() != "":
		return "backup"
	case t.http != nil && t.http.Address() == "":
		return "http"
	case t.public != nil && t.public.Address() == "":
		return "public"
	}
	return ""
}

// report adds the side task that fails to how the node is. A reason of the node's own matters more.
func (t *sideTasks) report(p cluster.Progress) cluster.Progress {
	if !p.Degraded && p.Reason == "" {
		p.Reason = t.fault()
	}
	return p
}

func (t *sideTasks) close() {
	if t.http != nil {
		t.http.Close() // cut off slow requests
	}
	if t.public != nil {
		t.public.Close()
	}
	if t.client != nil {
		t.client.Close()
	}
}
