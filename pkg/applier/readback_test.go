package applier

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/long"
)

// This test applies random commands with documents at and beyond the limits for
// requests. Whatever is accepted must be readable from an archive, or no node could
// start from it.
func TestAcceptedDocumentsCanBeReadBack(t *testing.T) {
	seeds := uint64(3) // one for each level
	if long.Run() {
		seeds = 18
	}
	kinds, past := map[mutation.Kind]int{}, map[string]int{}
	missing := func() (cases []string) {
		for _, kind := range []mutation.Kind{
			mutation.TenantCreate, mutation.TenantUpdate, mutation.ClientCreate, mutation.ClientUpdate,
			mutation.ScopeCreate, mutation.ScopeDelete, mutation.KeyRotate, mutation.SysChange, mutation.SysStagePut,
		} {
			if kinds[kind] == 0 {
				cases = append(cases, "an accepted "+string(kind))
			}
		}
		for _, what := range []string{"tenant", "client", "scope", "jwks", "large client", "large keyset"} {
			if past[what] == 0 {
				cases = append(cases, "a "+what+" past the limits of a request")
			}
		}
		return cases
	}

	// Every new field changes what a seed generates, so the test continues until it has covered each case.
	const maxSeeds = 30
	for seed := uint64(0); seed < maxSeeds; seed++ {
		if seed >= seeds && len(missing()) == 0 {
			break
		}
		w := newWorld(t)
		w.must(w.system(mutation.SysLevel, mutation.Raise{Level: uint32(1 + seed%3)}))
		c := &excess{chaos: newChaos(w, 100+seed), chain: certificates(t)}
		for i := range 100 {
			if next := c.next(); w.apply(next).Refusal == nil {
				for _, m := range next.Mutations {
					kinds[m.Kind]++
				}
			}
			before := w.image()
			// Undo the change afterward, because later commands assume documents within the limits.
			rollback := w.tx.Savepoint()
			for _, cmd := range c.excessive() {
				if w.apply(cmd).Refusal != nil {
					continue
				}
				for _, m := range cmd.Mutations {
					kinds[m.Kind]++
				}
			}

			if after := w.image(); after.DataDigest() != before.DataDigest() || after.OpenStage() != nil {
				readsBack(t, after)
				c.tally(after, past)
			}
			if t.Failed() {
				t.Fatalf("seed %d, command %d", seed, i)
			}
			rollback()
		}
	}

	if cases := missing(); len(cases) > 0 {
		t.Errorf("no command covered: %q", cases)
	}
	t.Logf("accepted %v; past the limits %v", kinds, past)
}

// excess generates commands with documents that exceed the limits for requests.
type excess struct {
	*chaos
	chain []string // certificates unrelated to any key in the state
}

// certificates returns x5c certificates so large that eight of them fill a keyset.
func certificates(t *testing.T) (chain []string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	for i := range 10 {
		template := &x509.Certificate{
			SerialNumber: big.NewInt(int64(i + 1)),
			DNSNames:     []string{strings.Repeat("x", 11<<10)},
		}
		der, err := x509.CreateCertificate(rand.Reader, template, &x509.Certificate{}, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		chain = append(chain, base64.StdEncoding.EncodeToString(der))
	}
	return chain
}

// excessive returns the commands for one change: plain mutations, a sys.change, or a
// staged upload.
func (c *excess) excessive() []*mutation.Command {
	ms := c.mutations(c.slug())
	for i := range ms {
		c.exceed(&ms[i])
	}
	command := func(ms ...mutation.Mutation) []*mutation.Command { return []*mutation.Command{c.command(ms...)} }
	if c.tx.Counters().Level < 2 || c.one(3) {
		return command(ms...)
	}

	joined := c.joined(ms)
	var change mutation.Change
	if joined.Kind != mutation.SysChange || json.Unmarshal(joined.Payload, &change) != nil || c.one(3) {
		return command(joined)
	}
	docs := change.Docs
	change.Stage, change.Docs = "large", nil
	var commands []*mutation.Command
	if open := c.tx.OpenStage(); open != nil {
		commands = command(c.system(mutation.SysStageAbort, mutation.StageAbort{Stage: open.ID}))
	}
	commands = append(commands, command(c.system(mutation.SysStageBegin, mutation.StageBegin{Stage: "large"}))...)
	upload := mutation.StagePut{
		Stage:    "large",
		Docs:     []mutation.StageDoc{},
		Packed:   mutation.PackDocs(docs),
		Complete: true,
	}
	commands = append(commands, command(c.system(mutation.SysStagePut, upload))...)
	if c.one(4) {
		return commands // the upload is left uncommitted
	}
	return append(commands, command(c.system(mutation.SysChange, change))...)
}

// exceed grows fields of a mutation's document to a limit or beyond it.
func (c *excess) exceed(m *mutation.Mutation) {
	var doc any
	switch m.Kind {
	case mutation.TenantCreate, mutation.TenantUpdate:
		doc = new(store.Tenant)
	case mutation.ClientCreate, mutation.ClientUpdate:
		doc = new(store.Client)
	case mutation.ScopeCreate:
		doc = new(store.Scope)
	case mutation.KeyRotate:
		doc = new(store.Keyset)
	}
	if doc == nil || len(m.Payload) == 0 {
		return
	}
	c.fatal(json.Unmarshal(m.Payload, doc))

	if ks, ok := doc.(*store.Keyset); ok {
		for i := range ks.Keys {
			if k := &ks.Keys[i]; k.State != store.KeyRevoked && c.one(2) {
				k.X5C = c.chain[:c.r.IntN(len(c.chain)+1)]
			}
		}
	} else {
		v := reflect.ValueOf(doc).Elem()
		for range 1 + c.r.IntN(3) {
			field := c.r.IntN(v.NumField())
			checkedByLeader := []string{"FormatVersion", "Kind", "Slug", "Tenant", "ClientID", "Name"}
			if !slices.Contains(checkedByLeader, v.Type().Field(field).Name) {
				c.enlarge(v.Field(field))
			}
		}
	}
	if b := store.Encode(doc); len(b) < mutation.MaxUnpacked {
		m.Payload = b
	}
}

// These string lengths, in characters, and list lengths are at or just beyond the
// limits.
var (
	lengths = []int{
		0, 1, 63, 64, 128, 200, 201, 255, 256, 1000, 1001, 2048, 2049,
		30 << 10, 62 << 10, 64 << 10, 150 << 10,
	}
	items = []int{0, 1, 10, 20, 21, 50, 51, 64, 65, 200, 201, 501, 3000}
)

func (c *excess) enlarge(v reflect.Value) {
	text := func() string {
		return strings.Repeat(c.pick("x", "ä", "\t", `"`, " "), lengths[c.r.IntN(len(lengths))])
	}
	n := items[c.r.IntN(len(items))]
	switch p := v.Addr().Interface().(type) {
	case *string:
		*p = text()
	case *[]string:
		*p = make([]string, n)
		for i := range *p {
			(*p)[i] = fmt.Sprintf("%s%d", c.pick("v", "https://a.example/", "a b"), i)
		}
	case *map[string]string:
		*p = map[string]string{c.pick("a", "a b", ""): text()}
		for i := range n {
			(*p)[fmt.Sprint("k", i)] = "v"
		}
	case *map[string]json.RawMessage:
		*p = map[string]json.RawMessage{"password": json.RawMessage(`"in clear"`)}
		for i := range n {
			(*p)[fmt.Sprintf("option_number_%05d", i)] = json.RawMessage(`{"a":[1,{"b":null}]}`)
		}
	}
}

// tally counts the documents in a state that exceed the limits for requests.
func (c *excess) tally(img *store.Image, past map[string]int) {
	for d := range img.Scan("") {
		ref, err := store.ParsePath(d.Path)
		if err != nil {
			continue
		}
		if _, err := store.DecodeDoc(d.Path, d.Bytes); err != nil {
			past[ref.Kind]++
		}
		if len(d.Bytes) > store.DocumentLimit(ref.Kind) {
			past["large "+ref.Kind]++
		}
	}
}
