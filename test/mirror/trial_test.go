//go:build integration

package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/publish"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/files"
	"github.com/cpctl/cpctl/test/support/histories"
	"github.com/cpctl/cpctl/test/support/load"
)

// trialTenants have slugs that a search can find: every document contains its tenant's slug,
// and no random text does.
var trialTenants = []string{"marker-acme", "marker-globex", "marker-initech"}

const (
	trialClients = 4 // clients per tenant

	// trialFlags make nodes restart from snapshots.
	trialFlags = "--snapshot-threshold 64 --snapshot-interval 1s --trailing-logs 1024"
)

// A trial is a cluster under load, with mirrors whose files are read continuously.
type trial struct {
	world
	rng     *rand.Rand
	mirrors []trialMirror

	writers *load.Writers
	readers []*load.Reader
	archive *load.Archive // the archive that the last check saved
}

type trialMirror struct {
	*live.Mirror
	tenants []string
	keysDir string // empty if the mirror receives no keys
}

func newTrial(t *testing.T, seed uint64) *trial {
	tr := &trial{world: world{live.FoundApart(t, 3, strings.Fields(trialFlags)...), t}, rng: rand.New(rand.NewPCG(seed, 0))}
	for _, tenant := range trialTenants {
		tr.run("tenant create", tenant, "--set key_policy.alg=EdDSA")
		tr.run("key rotate -t", tenant)
	}

	start := func(name, scope string, tenants []string) {
		m := trialMirror{tenants: tenants}
		var flags []string
		if strings.Contains(scope, "--signing-keys") {
			m.keysDir = filepath.Join(tr.Dir, name+"-keys")
			flags = []string{"--keys-dir", m.keysDir}
		}
		m.Mirror = tr.StartMirror(name, tr.MirrorToken(name, strings.Fields(scope)...), flags...)
		tr.mirrors = append(tr.mirrors, m)
	}
	start("one", "-t marker-acme --signing-keys", trialTenants[:1])
	start("two", "-t marker-globex -t marker-initech", trialTenants[1:])
	start("all", "--all-tenants --signing-keys", trialTenants)
	return tr
}

func (tr *trial) anyMirror() trialMirror { return tr.mirrors[tr.rng.IntN(len(tr.mirrors))] }

// client returns a client that can use all nodes, starting with the nth.
func (tr *trial) client(n int) *rpc.Client {
	return rpc.NewClient(rpc.Options{Servers: strings.Split(tr.Servers(n), ",")})
}

// startLoad starts a writer for each node and two readers for each mirror.
func (tr *trial) startLoad() {
	ledger := load.Open(tr.t, tr.Cluster)
	tr.writers = load.NewWriters(tr.t, ledger)
	for n := range tr.Nodes {
		name, rng := fmt.Sprint("w", tr.rng.Uint32()), rand.New(rand.NewPCG(tr.rng.Uint64(), 0))
		tr.writers.Go(load.Writer{
			Name:    name,
			Client:  tr.client(n),
			Pace:    40 * time.Millisecond,
			Accepts: append([]error{store.ErrUnavailable, store.ErrUnknown}, load.Refusals...),
			Next:    func(i int) *mutation.Request { return randomWrite(rng, ledger, fmt.Sprint(name, "-", i)) },
		})
	}
	tr.verify()

	for _, m := range tr.mirrors {
		var paths []string
		for _, tenant := range m.tenants {
			paths = append(paths, store.TenantPath(tenant), store.KeysetPath(tenant))
			for i := range trialClients {
				paths = append(paths, store.ClientPath(tenant, fmt.Sprint("app-", i)))
			}
		}
		tr.readers = append(tr.readers, load.Watch(tr.t, ledger, []*live.Node{m.Node}, paths, tr.rng.Uint64(), nil)...)
	}
}

func randomWrite(rng *rand.Rand, ledger *load.Ledger, label string) *mutation.Request {
	tenant := trialTenants[rng.IntN(len(trialTenants))]
	req := &mutation.Request{ID: load.NewID(), Tenant: tenant, Name: fmt.Sprint("app-", rng.IntN(trialClients))}
	fields := histories.Labels(label)
	switch p := rng.IntN(100); {
	case p < 8:
		req.Op, req.Name, req.Alg = mutation.OpKeyRotate, "", "EdDSA"
		req.Emergency = true
	case ledger.RevisionOf(store.ClientPath(tenant, req.Name)) == 0:
		fields["token_endpoint_auth_method"] = "client_secret_basic"
		fields["grant_types"] = []string{"client_credentials"}
		req.Op, req.Patch = mutation.OpClientCreate, load.Patch(fields)
	case p < 25:
		req.Op = mutation.OpClientDelete
	case p < 35:
		req.Op, req.Overlap = mutation.OpClientSecretRotate, new(store.Duration)
	default:
		req.Op, req.Patch = mutation.OpClientUpdate, load.Patch(fields)
	}
	return req
}

// stopLoad stops the writers and readers, and reports what the readers found.
func (tr *trial) stopLoad() {
	tr.writers.Stop()
	for _, r := range tr.readers {
		r.Stop()
		seen := r.Seen()
		tr.t.Logf("reader %s: %s", r.Name, seen)
		if seen.Moved < 10 || seen.Signed == 0 {
			tr.t.Errorf("reader %s saw too little to prove anything", r.Name)
		}
	}
	tr.readers = nil
	if found := tr.writers.Findings; found.Total() > 0 {
		tr.t.Fatalf("the trial found violations: %s\n%s", found, found.Details())
	}
}

func (tr *trial) awaitWrites() { tr.writers.More(tr.t, 20+tr.rng.IntN(30)) }

func (m trialMirror) revision() uint64 {
	applied, _ := publish.ReadApplied(m.Data()) // the index is 0 while data/ is being replaced
	return applied.Revision
}

func (tr *trial) newestRevision() (newest uint64) {
	for _, m := range tr.mirrors {
		newest = max(newest, m.revision())
	}
	return newest
}

// awaitProgress waits until every mirror has a change that none of them had before.
func (tr *trial) awaitProgress() {
	newest := tr.newestRevision()
	for _, m := range tr.mirrors {
		until(tr.t, "mirror "+m.Name+" receives new changes", func() bool { return m.revision() > newest })
	}
}

// verify pauses the writers, and checks the nodes against the ledger and the mirrors against the leader.
func (tr *trial) verify() {
	tr.Await(tr.Nodes...)
	tr.awaitWrites()
	defer tr.writers.Pause()()
	tr.archive = tr.writers.Check(tr.t, tr.Cluster)

	leader := tr.Leader()
	for _, m := range tr.mirrors {
		m.Matches(leader, m.tenants...)
		tr.verifyKeys(m)
		tr.verifyIsolation(m, leader)
	}
	if tr.t.Failed() {
		tr.t.Fatalf("failed after %s", tr.writers.Findings.Moment())
	}
}

// verifyKeys waits until a mirror has the active private key of each of its tenants.
func (tr *trial) verifyKeys(m trialMirror) {
	if m.keysDir == "" {
		return
	}
	for _, tenant := range m.tenants {
		until(tr.t, "mirror "+m.Name+" has the active key of "+tenant, func() bool {
			path := store.KeysetPath(tenant)
			doc, err := store.DecodeDoc(path, read(tr.t, m.Data(), path))
			check(tr.t, err)
			private := keyIn(m.keysDir, tenant+".jwk")
			return private.D != "" && slices.ContainsFunc(doc.(*store.Keyset).Keys, func(k store.Key) bool {
				return k.State == store.KeyActive && k.KID == private.KID
			})
		})
	}
}

// verifyIsolation searches everything that a mirror has written for other tenants and the cluster key.
func (tr *trial) verifyIsolation(m trialMirror, leader *live.Node) {
	forbidden := clusterKeyForms(tr.t, leader)
	for _, tenant := range trialTenants {
		if !slices.Contains(m.tenants, tenant) {
			forbidden = append(forbidden, []byte(tenant))
		}
	}

	var written []byte
	for _, root := range []string{m.Dir, m.keysDir, m.Log} {
		check(tr.t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			var content []byte
			if err == nil && !d.IsDir() && d.Type() != fs.ModeSocket {
				content, err = os.ReadFile(path)
			}
			if errors.Is(err, fs.ErrNotExist) { // a temporary file, or no keys directory
				return nil
			}
			written = append(append(written, path...), content...)
			return err
		}))
	}

	if !bytes.Contains(written, []byte(`"`+m.tenants[0]+`"`)) {
		tr.t.Errorf("the search does not find the documents of mirror %s", m.Name)
	}
	for _, text := range forbidden {
		if bytes.Contains(written, text) {
			tr.t.Errorf("the disk of mirror %s contains %q", m.Name, text)
		}
	}
}

// clusterKeyForms returns a node's cluster key as bytes, in hex and in base64.
func clusterKeyForms(t *testing.T, n *live.Node) [][]byte {
	parsed, err := pki.ParseClusterKey(read(t, n.Dir, "cluster.key"))
	check(t, err)
	return files.Encodings(parsed[:])
}
