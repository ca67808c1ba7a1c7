package main

import (
	"bytes"
	"context"
	"crypto/sha512"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/snapshot"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

const (
	clientsPerTenant = 100
	clientsPerApply  = 12_500
)

// The archives of a bulkState.
const (
	original   = "original.tgz"
	fewChanged = "few.tgz" // one tenant's clients differ
	allChanged = "all.tgz"
)

// bulkState is the state from which every turn starts.
type bulkState struct {
	dir     string            // holds the archives, their manifests, and the node that saved them
	digests map[string]string // by archive
	docs    []*store.Doc      // of the original archive
}

func (s *bulkState) path(name string) string { return filepath.Join(s.dir, name) }

// loadBulkState reads the archives in dir. If dir does not exist, binary creates them first.
func loadBulkState(dir, binary string, size int) (*bulkState, error) {
	s := &bulkState{dir: dir, digests: map[string]string{}}
	if _, err := os.Stat(dir); err != nil {
		if err := s.create(binary, size); err != nil {
			return nil, err
		}
	}
	for _, name := range []string{original, fewChanged, allChanged} {
		archive, err := os.ReadFile(s.path(name))
		if err != nil {
			return nil, err
		}
		c, err := snapshot.Read(bytes.NewReader(archive), snapshot.Limits{})
		if err != nil {
			return nil, err
		}
		s.digests[name] = c.Manifest.Digest
		if name == original {
			s.docs = slices.AppendSeq(slices.Collect(c.Image.Scan("tenants/")), c.Image.Scan("keys/"))
		}
	}
	return s, nil
}

func (s *bulkState) create(binary string, size int) error {
	c, err := foundSingle(s.dir, binary)
	if err != nil {
		return err
	}
	defer c.End()

	slug := func(client int) string { return fmt.Sprintf("t%04d", client/clientsPerTenant) }
	var tenants []byte
	for i := 0; i < size; i += clientsPerTenant {
		tenants = fmt.Appendf(tenants, `{"kind":"tenant","slug":%q,"issuer":"https://id.example/%[1]s","key_policy":{"alg":"ES256"}}`+"\n", slug(i))
	}
	if err := c.apply("tenants.jsonl", tenants); err != nil {
		return err
	}
	for i := 0; i < size; i += clientsPerTenant {
		if _, err := c.cli(c.Nodes[0], "key", "rotate", "-t", slug(i)); err != nil {
			return err
		}
	}

	versions := []struct {
		archive string
		changed int
	}{{original, size}, {fewChanged, clientsPerTenant}, {allChanged, size}}
	for version, step := range versions {
		for first := 0; first < step.changed; first += clientsPerApply {
			var clients []byte
			for i := first; i < min(first+clientsPerApply, step.changed); i++ {
				clients = appendClient(clients, slug(i), i, version)
			}
			if err := c.apply(fmt.Sprintf("%s-%d.yaml", step.archive, first), clients); err != nil {
				return err
			}
		}
		if _, err := nodes.Save(binary, c.Nodes[0].Server(), s.path(step.archive)); err != nil {
			return err
		}
	}

	for i := range size { // the last manifests again, in one file for each client
		dir := s.path(fmt.Sprintf("%s-%d.d/%s", allChanged, i/clientsPerApply*clientsPerApply, slug(i)))
		file := filepath.Join(dir, fmt.Sprintf("c%07d.yaml", i))
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(file, appendClient(nil, slug(i), i, len(versions)-1), 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// foundSingle starts an empty cluster of one node in a new directory.
func foundSingle(dir, binary string) (*cpctl, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	c := &cpctl{Cluster: &nodes.Cluster{Binary: binary, Base: dir, Logs: dir}}
	return c, c.Found(1)
}

// apply saves manifests under the given name, applies them, and waits for the mirrors.
func (c *cpctl) apply(name string, manifests []byte) error {
	file := filepath.Join(c.Base, name)
	if err := os.WriteFile(file, manifests, 0o600); err != nil {
		return err
	}
	_, err := c.cli(c.Nodes[0], "apply", "-f", file, "--wait", "--timeout", "10m")
	return err
}

// appendClient appends the manifest of client i. Every other client has a secret.
func appendClient(b []byte, tenant string, i, version int) []byte {
	credential := "token_endpoint_auth_method: none"
	if i%2 == 1 {
		random, encode := sha512.Sum384(fmt.Append(nil, i)), base64.RawURLEncoding.EncodeToString
		credential = fmt.Sprintf("client_secret:\n  hashes:\n    - sha256$%s$%s", encode(random[:16]), encode(random[16:]))
	}
	const manifest = `---
kind: client
tenant: %[1]s
client_id: c%07[2]d
client_name: Application %[2]d of the customer portal
description: Shows orders and invoices, version %[3]d.
redirect_uris:
  - %[4]s/oauth/callback
  - %[4]s/signin-oidc
post_logout_redirect_uris:
  - %[4]s/signed-out
grant_types:
  - authorization_code
  - refresh_token
contacts:
  - owner-%[2]d@example.com
%[5]s
`
	return fmt.Appendf(b, manifest, tenant, i, version, fmt.Sprintf("https://app-%08d.customers.example.com", i), credential)
}

// cpctlRunner runs one build of cpctl during a turn.
type cpctlRunner struct {
	m      *meter
	state  *bulkState
	binary string
}

// ctl runs a command with the data directory of a node.
func (r cpctlRunner) ctl(node string, args ...string) {
	r.m.run(append([]string{r.binary, "--data-dir", r.m.path(node), "--timeout", "10m"}, args...)...)
}

// awaitFiles waits until the files of a node have the digest of an archive.
func (r cpctlRunner) awaitFiles(node, archive string) {
	r.m.until(func() error {
		marker, err := publish.ReadApplied(r.m.path(node + "/data"))
		if err == nil && (marker.State != publish.StateDone || marker.Digest != r.state.digests[archive]) {
			return fmt.Errorf("%s has not published %s", node, archive)
		}
		return err
	})
}

// start starts a node, and waits until it serves the original state.
func (r cpctlRunner) start(node string, args ...string) {
	r.m.start(node, append([]string{r.binary, "node", "--data-dir", r.m.path(node), "--name", node, "--listen", "127.0.0.1:0"}, args...)...)
	r.m.until(func() error { return listens("unix", r.m.path(node+"/cpctl.sock")) })
	r.awaitFiles(node, original)
	r.ctl(node, "tenant", "get", "t0000")
}

// rebuild creates the node n1 from the original archive, and starts it.
func (r cpctlRunner) rebuild() {
	r.ctl("n1", "restore", r.state.path(original), "--offline", "--cluster-key-file", r.state.path("n1/cluster.key"), "--name", "n1")
	r.start("n1")
}

// outputTurn rebuilds a cluster, and runs the commands that print or compare all its documents.
func (s *bulkState) outputTurn(m *meter, binary string) {
	r := cpctlRunner{m, s, binary}
	r.rebuild()

	m.commandPeakOnly = true
	m.measure(opListJSON, func() { r.ctl("n1", "client", "list", "-A", "-o", "json") })
	m.measure(opListYAML, func() { r.ctl("n1", "client", "list", "-A", "-o", "yaml") })
	m.measure(opExport, func() { r.ctl("n1", "export") })
	m.measure(opExportJSON, func() { r.ctl("n1", "export", "-o", "json") })
	m.measure(opExportNew, func() { r.ctl("n1", "export", "--out", m.path("exported")) })
	m.measure(opExportSame, func() { r.ctl("n1", "export", "--out", m.path("exported")) })
	m.measure(opSnapshotDiff, func() { r.ctl("n1", "snapshot", "diff", s.path(fewChanged)) })
}

// cpctlTurn rebuilds a cluster, and runs the other operations on it. An operation that changes a
// node's state ends when the node's files have the expected digest.
func (s *bulkState) cpctlTurn(m *meter, binary string) {
	r := cpctlRunner{m, s, binary}
	restore := func(archive string) {
		r.ctl("n1", "restore", s.path(archive), "--yes")
		r.awaitFiles("n1", archive)
	}
	const files, directories = "-*.yaml", "-*.d"
	withManifests := func(pattern string, args ...string) {
		paths, err := filepath.Glob(s.path(pattern))
		if err != nil || len(paths) == 0 {
			m.do(func() error { return fmt.Errorf("%s has no manifests named %s", s.dir, pattern) })
		}
		for _, path := range paths {
			r.ctl("n1", append(args, "-f", path)...)
		}
	}

	m.measure(opRebuild, r.rebuild)
	m.stop(syscall.SIGTERM)
	m.measure(opRestart, func() { r.start("n1") })

	// A rebuilt cluster has its documents only in a snapshot.
	m.measure(opJoin, func() { r.start("n2", "--join", "unix:"+m.path("n1/cpctl.sock")) })
	r.ctl("n1", "cluster", "remove", "n2", "--yes")
	m.stop(os.Kill)

	m.measure(opRestoreFew, func() { restore(fewChanged) })
	m.measure(opSave, func() { r.ctl("n1", "snapshot", "save", m.path("saved.tgz")) })
	m.measure(opList, func() { r.ctl("n1", "client", "list", "-A") })
	m.measure(opExport, func() { r.ctl("n1", "export") })
	m.measure(opRestoreAll, func() { restore(allChanged) })
	m.measure(opDiff, func() { withManifests(allChanged+files, "diff", "--exit-code") })
	m.measure(opDiffDirectory, func() { withManifests(allChanged+directories, "diff", "--exit-code") })
	r.ctl("n1", "client", "update", "c0000000", "-t", "t0000", "--set", "description=changed")
	m.measure(opApplyDirectory, func() { withManifests(allChanged+directories, "apply", "--wait") })
	m.measure(opApply, func() { withManifests(original+files, "apply", "--wait") })
	withManifests(original+files, "diff", "--exit-code") // new revisions change the digest, so compare with the manifests
	m.stop(os.Kill)
	m.measure(opInspect, func() { r.ctl("n1", "snapshot", "inspect", m.path("saved.tgz")) })
}

func listens(network, address string) error {
	conn, err := net.Dial(network, address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// etcdTurn stores the same documents in etcd, which cannot restore into a running cluster.
func (s *bulkState) etcdTurn(m *meter, binary string) {
	etcdctl, etcdutl := binary+"ctl", binary+"utl"
	if _, err := exec.LookPath(etcdutl); err != nil { // before etcd 3.5
		etcdutl = etcdctl
	}
	ports, err := free(4)
	if err != nil {
		m.err = err
		return
	}
	address := func(node int) string { return "127.0.0.1:" + ports[node] }
	peer := func(node int) string { return "http://127.0.0.1:" + ports[2+node] }
	members := []string{"e0=" + peer(0), "e1=" + peer(1)}
	identity := func(node int, dir string) []string {
		return []string{"--name", fmt.Sprint("e", node), "--data-dir", m.path(dir),
			"--initial-advertise-peer-urls", peer(node), "--initial-cluster", strings.Join(members[:node+1], ",")}
	}
	ctl := func(node int, args ...string) {
		m.run(append([]string{etcdctl, "--endpoints", address(node), "--dial-timeout", "1m", "--command-timeout", "5m"}, args...)...)
	}
	start := func(node int, dir string, args ...string) {
		url := "http://" + address(node)
		listen := []string{binary, "--listen-peer-urls", peer(node), "--listen-client-urls", url, "--advertise-client-urls", url}
		m.start(dir, slices.Concat(listen, identity(node, dir), args)...)
		m.until(func() error { return listens("tcp", address(node)) })
		ctl(node, "get", store.TenantPath("t0000"))
	}

	start(0, "first")
	m.do(func() error { return s.fillEtcd(address(0)) })
	m.measure(opSave, func() { ctl(0, "snapshot", "save", m.path("saved.db")) })
	m.measure(opList, func() { ctl(0, "get", "--prefix", "tenants/") })
	m.costs[opExport] = m.costs[opList] // etcd has one command for both
	m.stop(os.Kill)

	m.measure(opRebuild, func() {
		m.run(append([]string{etcdutl, "snapshot", "restore", m.path("saved.db")}, identity(0, "rebuilt")...)...)
		start(0, "rebuilt")
	})
	m.stop(syscall.SIGTERM)
	m.measure(opRestart, func() { start(0, "rebuilt") })
	m.measure(opJoin, func() {
		ctl(0, "member", "add", "e1", "--peer-urls", peer(1))
		start(1, "joined", "--initial-cluster-state", "existing")
	})
	m.stop(os.Kill)
	m.stop(os.Kill)
	m.measure(opInspect, func() { m.run(etcdutl, "snapshot", "status", m.path("saved.db")) })
}

func (s *bulkState) fillEtcd(address string) error {
	client, err := new(etcd).dial(address)
	if err != nil {
		return err
	}
	defer client.close()
	ctx, cancel := context.WithTimeout(context.Background(), nodes.Patience)
	defer cancel()
	for docs := range slices.Chunk(s.docs, 128) { // etcd's limit for a transaction
		var puts []clientv3.Op
		for _, doc := range docs {
			puts = append(puts, clientv3.OpPut(doc.Path, string(doc.Bytes)))
		}
		if _, err := client.Txn(ctx).Then(puts...).Commit(); err != nil {
			return err
		}
	}
	return nil
}

// tarTurn unpacks, packs and lists the same files.
func (s *bulkState) tarTurn(m *meter) {
	m.measure(opRebuild, func() { m.run("tar", "-C", m.dir, "-xzf", s.path(original)) })
	m.measure(opSave, func() { m.run("tar", "-C", m.dir, "-czf", m.path("saved.tgz"), "tenants", "keys") })
	m.measure(opInspect, func() { m.run("tar", "-tzf", m.path("saved.tgz")) })
}
