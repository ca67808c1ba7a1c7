package mirrorwire

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

var (
	sampleHello = &Hello{Instance: "i1", Host: "web1", Version: "1.0", ClusterID: "c1", Generation: 2, Index: 7, SigningKeys: true,
		Digests: Digests{"acme": {1, 2, 3, 4}, "globex": {5}}}
	sampleUpdate = &Update{
		Reset:  []string{"acme"},
		Docs:   []Doc{{Path: store.TenantPath("acme"), Bytes: []byte("{}\n")}, {Path: store.ClientPath("globex", "Web")}},
		Keys:   []Keys{{Tenant: "global", Active: []Key{{KID: "k1", Alg: "ES256", JWK: []byte("{}")}}}},
		Commit: Commit{Index: 9, Term: 2, Revision: 5, Digest: store.Digest{4, 3, 2, 1}},
	}
	sampleCluster = &Cluster{ClusterID: "c1", Generation: 2, Members: []Member{{"n1", "10.0.0.1:7700"}}, CA: "PEM"}
)

func appendMessage(b []byte, m Message) []byte {
	switch m := m.(type) {
	case *Cluster:
		return AppendCluster(b, m)
	case *Heartbeat:
		return AppendHeartbeat(b, *m)
	}
	u := m.(*Update)
	for _, slug := range u.Reset {
		b = AppendReset(b, slug)
	}
	for _, doc := range u.Docs {
		b = AppendDoc(b, doc)
	}
	for _, keys := range u.Keys {
		b = AppendKeys(b, &keys)
	}
	return AppendCommit(b, u.Commit)
}

func decoderOf(b []byte) *Decoder { return NewDecoder(bytes.NewReader(b)) }

func keepAll(string) bool { return true }

func TestMessagesRoundTrip(t *testing.T) {
	welcome := &Welcome{Cluster: *sampleCluster, Node: "n1", TokenName: "login", Tenants: []string{"acme"}, SigningKeys: true}
	messages := []Message{sampleUpdate, &Heartbeat{Age: -1, Elapsed: time.Second}, sampleCluster, &Update{}}
	goodbye := &Goodbye{Reason: Revoked, Message: "revoked"}

	b := AppendWelcome(nil, welcome)
	for _, m := range messages {
		b = appendMessage(b, m)
	}
	d := decoderOf(AppendGoodbye(AppendReset(b, "acme"), goodbye)) // a goodbye may interrupt an update

	if got, err := d.Welcome(); err != nil || !reflect.DeepEqual(got, welcome) {
		t.Errorf("got %+v, %v; want %+v", got, err, welcome)
	}
	for _, want := range messages {
		if got, err := d.Message(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
	if _, err := d.Message(); !reflect.DeepEqual(err, goodbye) {
		t.Errorf("got %v, want the goodbye", err)
	}

	d = decoderOf(AppendAck(AppendHello(nil, sampleHello), Ack{9, 5}))
	if got, err := d.Hello(keepAll); err != nil || !reflect.DeepEqual(got, sampleHello) {
		t.Errorf("got %+v, %v; want %+v", got, err, sampleHello)
	}
	if got, err := d.Ack(); err != nil || got != (Ack{9, 5}) {
		t.Errorf("got %+v, %v", got, err)
	}
}

// The encoding must stay compatible with released mirrors and nodes.
func TestBinaryFramesAreStable(t *testing.T) {
	word := func(last string) string { return "\x00\x00\x00\x00\x00\x00\x00" + last }
	for want, got := range map[string][]byte{
		"r\x00\x00\x00\x01a":                              AppendReset(nil, "a"),
		"p\x00\x00\x00\x05\x00\x01a{}":                    AppendDoc(nil, Doc{"a", []byte("{}")}),
		"d\x00\x00\x00\x01a":                              AppendDoc(nil, Doc{Path: "a"}),
		"A\x00\x00\x00\x10" + word("\x01") + word("\x02"): AppendAck(nil, Ack{1, 2}),
		"h\x00\x00\x00\x10" + word("\x01") + word("\x02"): AppendHeartbeat(nil, Heartbeat{1, 2}),
		"c\x00\x00\x00\x38" + word("\x01") + word("\x02") + word("\x03") + word("\x04") + word("\x05") + word("\x06") + word("\x07"): AppendCommit(nil, Commit{1, 2, 3, store.Digest{4, 5, 6, 7}}),
	} {
		if string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestHelloDecodingKeepsOnlyDigestsOfSelectedTenants(t *testing.T) {
	hello, err := decoderOf(AppendHello(nil, sampleHello)).Hello(func(slug string) bool { return slug == "globex" })
	if err != nil || !reflect.DeepEqual(hello.Digests, Digests{"globex": {5}}) {
		t.Errorf("got %+v, %v", hello, err)
	}
}

func TestMalformedHellosAreRejected(t *testing.T) {
	have := AppendHello(nil, &Hello{Digests: Digests{"a": {}}})[:headerSize+33]
	for name, b := range map[string][]byte{
		"huge frame":         appendHeader(nil, frameHello, 1<<30),
		"ack first":          AppendAck(nil, Ack{}),
		"not JSON":           append(appendHeader(nil, frameHello, 1), '{'),
		"no instance":        AppendHello(nil, &Hello{}),
		"control characters": AppendHello(nil, &Hello{Instance: "i", Host: "a\x1b[2J"}),
		"long host":          AppendHello(nil, &Hello{Instance: "i", Host: strings.Repeat("a", 256)}),
		"endless digests":    bytes.Repeat(have, maxDigests+2),
	} {
		if _, err := decoderOf(b).Hello(keepAll); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestMalformedUpdatesAreRejected(t *testing.T) {
	for name, b := range map[string][]byte{
		"huge frame":       appendHeader(nil, framePut, 1<<30),
		"unknown frame":    appendHeader(nil, '?', 0),
		"system document":  AppendDoc(nil, Doc{"system/cluster.json", []byte("{}")}),
		"path traversal":   AppendDoc(nil, Doc{Path: "tenants/../tenant.json"}),
		"empty document":   AppendDoc(nil, Doc{store.TenantPath("acme"), []byte{}}),
		"invalid slug":     AppendReset(nil, "../x"),
		"keys of a path":   AppendKeys(nil, &Keys{Tenant: "../x"}),
		"path as an alg":   AppendKeys(nil, &Keys{Tenant: "acme", Active: []Key{{Alg: "/../x"}}}),
		"truncated commit": appendWordFrame(nil, frameCommit, 1),
	} {
		if _, err := decoderOf(AppendCommit(b, Commit{})).Message(); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestTruncatedUpdateIsNeverReturned(t *testing.T) {
	b := appendMessage(nil, sampleUpdate)
	for size := range len(b) {
		if _, err := decoderOf(b[:size]).Message(); err != io.EOF && err != io.ErrUnexpectedEOF {
			t.Fatalf("after %d of %d bytes: got %v", size, len(b), err)
		}
	}
}

func TestTenantDigestsAreUpdatedIncrementally(t *testing.T) {
	load := func(docs map[string]string) *store.Image {
		tx := store.NewImage().Begin()
		for path, content := range docs {
			if err := tx.Load(path, []byte(content)); err != nil {
				t.Fatal(err)
			}
		}
		img, _ := tx.Freeze(1, 1)
		return img
	}
	a, b, c := store.JWKSPath("a"), store.JWKSPath("b"), store.TenantPath("a")
	before := load(map[string]string{a: "1", b: "2", "system/x.json": "3"})
	after := load(map[string]string{a: "4", c: "{}"})

	digests := DigestsOf(before)
	for _, path := range []string{a, b, c} {
		digests.Replace(before.Get(path), after.Get(path))
	}
	if want := DigestsOf(after); !reflect.DeepEqual(digests, want) || len(want) != 1 {
		t.Errorf("got %v, want %v", digests, want)
	}
	if got := DigestsOf(before).Sum([]string{"a", "b"}); got != before.DataSum() {
		t.Errorf("the tenants add up to %v, want %v", got, before.DataSum())
	}
}

func TestHeartbeatDelayIncludesBufferingButNotClockDrift(t *testing.T) {
	start := time.Now()
	s := &Stream{origin: start, lastBeat: start}

	var elapsed time.Duration
	now := start
	for range 3600 { // the mirror's clock is 100 ppm fast
		elapsed += time.Second
		now = now.Add(time.Second + 100*time.Microsecond)
		if delay := s.delay(elapsed, now); delay != 0 {
			t.Fatalf("after %s: delay %s", elapsed, delay)
		}
	}
	if delay := s.delay(elapsed+time.Second, now.Add(time.Minute)); delay < 58*time.Second || delay > 59*time.Second {
		t.Errorf("a heartbeat that waited for 59s has delay %s", delay)
	}
}

func TestHeartbeatAfterASuspendEndsTheStream(t *testing.T) {
	for suspended, want := range map[time.Duration]error{0: nil, time.Hour: errSuspended} {
		now := time.Now()
		s := &Stream{decoder: decoderOf(AppendHeartbeat(nil, Heartbeat{})), origin: now, lastBeat: now, lastWall: now.Round(0).Add(-suspended)}
		if _, err := s.Next(); err != want {
			t.Errorf("suspended for %s: got %v, want %v", suspended, err, want)
		}
	}
}

// FuzzDecoder checks that no input causes a panic, and that accepted messages survive a round trip.
func FuzzDecoder(f *testing.F) {
	f.Add(AppendAck(AppendHello(nil, sampleHello), Ack{1, 2}))
	f.Add(appendMessage(nil, sampleUpdate))
	f.Add(appendMessage(nil, sampleCluster))
	f.Add(AppendHeartbeat(nil, Heartbeat{1, 2}))
	f.Add(AppendWelcome(nil, &Welcome{Cluster: *sampleCluster}))
	f.Add(AppendGoodbye(nil, &Goodbye{Slow, "slow"}))
	f.Fuzz(func(t *testing.T, b []byte) {
		decoderOf(b).Welcome()
		d := decoderOf(b)
		if _, err := d.Hello(keepAll); err == nil {
			d.Ack()
		}

		m, err := decoderOf(b).Message()
		if err != nil {
			return
		}
		if again, err := decoderOf(appendMessage(nil, m)).Message(); err != nil || !reflect.DeepEqual(again, m) {
			t.Errorf("%+v became %+v, %v", m, again, err)
		}
	})
}

func TestUsageReportsWithLongIDsSpanSeveralFrames(t *testing.T) {
	sent := slices.Repeat([]cluster.Use{{Tenant: "acme", ClientID: strings.Repeat("<", 255), Time: 1}}, 64)
	var received []cluster.Use
	d := NewDecoder(bytes.NewReader(AppendAck(AppendUses(nil, sent), Ack{Index: 7})))
	d.OnUses = func(uses []cluster.Use) { received = append(received, uses...) }
	ack, err := d.Ack()
	require.NoError(t, err)
	assert.Equal(t, uint64(7), ack.Index, "Index")
	assert.Equal(t, sent, received)
}
