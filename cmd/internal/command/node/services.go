package node

import (
	"cmp"
	"context"
	"net/netip"
	"strings"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/command/node/backup"
	"github.com/cpctl/cpctl/cmd/internal/daemon/monitor"
	"github.com/cpctl/cpctl/cmd/internal/daemon/web"
	"github.com/cpctl/cpctl/internal/member"
	"github.com/cpctl/cpctl/internal/node"
	"github.com/cpctl/cpctl/internal/rpc/server"
	"github.com/cpctl/cpctl/internal/state/query"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

const (
	defaultBackupEvery = time.Hour
	minBackupEvery     = time.Minute
)

// checkBackup validates the backup flags and applies the default interval.
func (f *Options) checkBackup() error {
	f.Backup.Every = cmp.Or(time.Duration(f.BackupEvery), defaultBackupEvery)

	switch {
	case f.Backup.Dir == "" && (f.BackupEvery != 0 || f.Backup.OnChange || f.Backup.Exec != ""):
		return cli.Usagef("backups require a directory").WithHint("pass --backup-dir DIR")
	case f.Backup.Every < minBackupEvery:
		return cli.Usagef("--backup-every %s is too short", f.Backup.Every).WithHint("use at least %s", minBackupEvery)
	case f.Backup.Keep < 1 && f.Backup.Dir != "":
		return cli.Usagef("--backup-keep must be at least 1")
	}
	return nil
}

// readProxies parses --public-proxy.
func (f *Options) readProxies() (proxies []netip.Prefix, err error) {
	if f.PublicProxy == "" {
		return nil, nil
	}
	if f.Public == "" {
		return nil, cli.Usagef("--public-proxy requires --public").WithHint("pass the address that the proxy connects to: --public HOST:PORT")
	}

	for text := range strings.SplitSeq(f.PublicProxy, ",") {
		proxy, err := netip.ParsePrefix(text)
		if address, addrErr := netip.ParseAddr(text); addrErr == nil {
			proxy, err = address.Prefix(address.BitLen())
		}
		if err != nil {
			return nil, cli.Usagef("--public-proxy: invalid address range %q", text).
				WithHint("use a comma-separated list of CIDR ranges or IP addresses, such as 10.0.0.0/24,127.0.0.1")
		}
		proxies = append(proxies, proxy)
	}
	return proxies, nil
}

// sideTasks holds the optional HTTP servers and scheduled backups. If one of them fails, the node
// keeps running and reports the failure in its status.
type sideTasks struct {
	http    *monitor.Server // nil without --http
	public  *web.Server     // nil without --public, and before the node has found its cluster
	client  *rpc.Client     // used by the monitoring server to query the node
	backups *backup.Keeper  // nil without --backup-dir, and before the node has found its cluster
}

// startSideTasks starts the monitoring server early, so that liveness checks succeed while the node
// is still looking for its cluster.
func (f *Options) startSideTasks(config node.Config) *sideTasks {
	t := new(sideTasks)
	if f.HTTP != "" {
		t.http = monitor.Serve(monitor.Options{Address: f.HTTP, Version: config.Version, Requests: &f.requests, Log: config.Log})
	}
	return t
}

// addBackups sets up scheduled backups if a backup directory is configured.
func (t *sideTasks) addBackups(o backup.Options, n *node.Node, config node.Config) {
	if o.Dir == "" {
		return
	}
	o.Node = n
	o.EncryptedKey = n.EncryptedClusterKey
	o.Now = config.Now
	o.Log = config.Log
	t.backups = backup.New(o)
}

// listBackups lists the scheduled backups, if there are any.
func (t *sideTasks) listBackups() ([]cluster.Archive, error) {
	if t.backups == nil {
		return nil, nil
	}
	return t.backups.List()
}

// run starts the scheduled backups, which stop when ctx is done, and connects the monitoring server
// to the node.
func (t *sideTasks) run(ctx context.Context, m *member.Member, socket string) {
	n, s := m.Node, m.Server
	show := monitor.Running{Name: n.Name(), Figures: func() monitor.Figures {
		appends, took := n.LogAppends()
		return monitor.Figures{
			LogAppends:           appends,
			LogAppendTime:        took,
			CertificateEnd:       n.CertificateEnd(),
			AuditLost:            m.Audit.Lost(),
			HistoryLost:          m.HistoryLost(),
			KeysDue:              keysDue(n.Image(), store.TimeOf(time.Now())),
			RetiringSecretsInUse: s.RetiringSecretsInUse(),
			RegistrationQuotaUse: registrationQuotaUse(n.Image()),
		}
	}}
	if t.backups != nil {
		s.ShowBackups(t.backups.Last)
		show.Every, show.Copies = t.backups.Every, t.backups.Exec != ""
		show.Backup = func() (time.Time, string) { return t.backups.CoveredUntil(), t.backups.Fault() }
		if t.backups.OnChange {
			show.Unsaved = t.backups.UnsavedFor
		}
		go t.backups.Run(ctx)
	}
	if t.http != nil {
		t.client = rpc.NewClient(rpc.Options{Servers: []string{"unix:" + socket}})
		show.Node = t.client
		t.http.Show(show)
	}
}

// maxPublicConns is the maximum number of concurrent connections to the public server.
const maxPublicConns = 512

// servePublic starts the public HTTP server if --public is set.
func (f *Options) servePublic(t *sideTasks, s *server.Server, config node.Config) {
	if f.Public != "" {
		t.public = web.Serve(web.Options{
			Address: f.Public, What: "public HTTP", Handler: s.Public(f.proxies), Conns: maxPublicConns, Log: config.Log,
		})
	}
}

// keysDue counts the tenants whose keys are overdue for manual or automatic rotation, and those that
// have automatic rotation but no keys.
func keysDue(img *store.Image, now store.Time) (due int) {
	for doc, slug := range query.Tenants(img) {
		policy := doc.Head.(*store.Tenant).KeyPolicy
		keys := img.Get(store.KeysetPath(slug))
		missing := keys == nil && policy.Rotates
		overdue := keys != nil && keys.Head.(*store.KeysetHead).Activated.Add(policy.RotationPeriod) <= now
		if missing || overdue {
			due++
		}
	}
	return due
}

// registrationQuotaUse returns the highest share of max_registered_clients that is used in a tenant
// that accepts registrations. One value for all tenants keeps the number of time series fixed.
func registrationQuotaUse(img *store.Image) (highest float64) {
	for doc, slug := range query.Tenants(img) {
		if t := doc.Head.(*store.Tenant); t.Registration != "" && t.State == store.TenantActive {
			highest = max(highest, float64(img.Count(slug, "registered"))/float64(t.Quotas.MaxRegisteredClients))
		}
	}
	return highest
}

// failingTask returns the name of a failing side task, or "" if there is none.
func (t *sideTasks) failingTask() string {
	switch {
	case t.backups != nil && t.backups.Failing():
		return "backup"
	case t.http != nil && t.http.Address() == "":
		return "http"
	case t.public != nil && t.public.Address() == "":
		return "public"
	}
	return ""
}

// report sets p.Reason to the failing side task, if any. A problem with the node itself takes
// precedence.
func (t *sideTasks) report(p cluster.Progress) cluster.Progress {
	if !p.Degraded && p.Reason == "" {
		p.Reason = t.failingTask()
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
