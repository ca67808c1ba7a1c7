//go:build linux

package api

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/pkg/reader"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/providertest"
)

const signUpSection = "Sign up customers"

// backend takes the manual's steps, including its retries. Any goroutine may call its methods.
type backend interface {
	signUp(customer) error
	change(customer, mutation.Request) error
}

func newCustomer(id, slug string) customer {
	var random [32]byte
	rand.Read(random[:])
	return customer{ID: id, Slug: slug, Key: keyFrom(time.Now()), Secret: "cps_" + base64.RawURLEncoding.EncodeToString(random[:])}
}

// keyFrom returns a UUIDv7 with the given time. To the cluster, an old one looks like a key that it has forgotten.
func keyFrom(at time.Time) string {
	key := uuid.NewV7()
	copy(key[:6], binary.BigEndian.AppendUint64(nil, uint64(at.UnixMilli()))[2:])
	return key.String()
}

// goBackend follows go.md.
type goBackend struct {
	ctx    context.Context
	client *rpc.Client
}

func (b goBackend) retry(step func() error) error {
	for {
		err := step()
		temporary := errors.Is(err, store.ErrUnknown) || errors.Is(err, store.ErrUnavailable)
		if !temporary || b.ctx.Err() != nil {
			return err
		}
	}
}

func (b goBackend) signUp(c customer) error {
	return b.retry(func() error { return signUp(b.ctx, b.client, c) })
}

func (b goBackend) change(c customer, req mutation.Request) error {
	if err := b.retry(func() error { return changeTenant(b.ctx, b.client, c, req) }); err != nil {
		return err
	}
	return awaitChanges(b.ctx, b.client, c.Slug)
}

// httpBackend follows http.md, from which it takes the request.
type httpBackend struct {
	ctx             context.Context
	client          *http.Client
	nodes           []string
	next            atomic.Uint32
	path, manifests string
}

// try sends one request to the next node.
func (b *httpBackend) try(method, path, body string, header http.Header) (apiResponse, error) {
	node := b.nodes[int(b.next.Add(1))%len(b.nodes)]
	r, err := http.NewRequestWithContext(b.ctx, method, "https://"+node+path, strings.NewReader(body))
	if err != nil {
		return apiResponse{}, err
	}
	r.Header = header
	response, err := b.client.Do(r)
	if err != nil {
		return apiResponse{}, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return apiResponse{response.StatusCode, response.Header, text}, err
}

// send repeats a request after status 503 or 504, or no answer. It returns the error in the response, if any.
func (b *httpBackend) send(method, path, body string, header http.Header) (apiResponse, error) {
	for {
		a, err := b.try(method, path, body, header.Clone())
		switch {
		case b.ctx.Err() != nil:
			return a, fmt.Errorf("%s %s: %w", method, path, b.ctx.Err())
		case err != nil, a.status == http.StatusServiceUnavailable, a.status == http.StatusGatewayTimeout:
			continue
		case a.status == http.StatusOK:
			return a, nil
		}
		var failure struct{ Error store.Error }
		return a, errors.Join(json.Unmarshal(a.body, &failure), &failure.Error)
	}
}

// etagOf returns the ETag of a customer's tenant, or errNoTenant.
func (b *httpBackend) etagOf(c customer) (string, error) {
	a, err := b.send("GET", "/v1/tenants/"+c.Slug, "", http.Header{})
	if err != nil && a.status != http.StatusNotFound {
		return "", err
	}
	var tenant struct{ Applied struct{ Owner string } }
	if err := json.Unmarshal(a.body, &tenant); err != nil {
		return "", err
	}
	if tenant.Applied.Owner != "signup/"+c.ID {
		return "", errNoTenant
	}
	return a.header.Get("ETag"), nil
}

// request returns the manual's request with a customer's values.
func (b *httpBackend) request(c customer) (path, body string, header http.Header) {
	values := strings.NewReplacer("SLUG", c.Slug, "ID", c.ID, "SECRET", c.Secret)
	return values.Replace(b.path), values.Replace(b.manifests), http.Header{"Idempotency-Key": {c.Key}}
}

func (b *httpBackend) signUp(c customer) error {
	path, body, header := b.request(c)
	a, err := b.send("POST", path, body, header)
	if a.status != http.StatusOK && a.status != http.StatusConflict {
		return err
	}
	if _, lookupErr := b.etagOf(c); lookupErr != nil {
		return errors.Join(err, lookupErr)
	}
	_, err = b.send("GET", "/v1/tenants/"+c.Slug+"/wait", "", http.Header{})
	return err
}

func (b *httpBackend) change(c customer, req mutation.Request) error {
	etag, err := b.etagOf(c)
	if err != nil {
		return err
	}
	method := "PATCH"
	if req.Op == mutation.OpTenantDelete {
		method = "DELETE"
	}
	if _, err := b.send(method, "/v1/tenants/"+c.Slug, string(req.Patch), http.Header{"If-Match": {etag}}); err != nil {
		return err
	}
	_, err = b.send("GET", "/v1/tenants/"+c.Slug+"/wait?all=true", "", http.Header{})
	return err
}

// platform is a cluster that is set up as the manual says, with a provider on a mirror.
type platform struct {
	*live.Cluster
	tokens http.Handler
	http   *httpBackend
	goRPC  goBackend
}

func newPlatform(t *testing.T, nodes int) *platform {
	c := live.Found(t, nodes)
	token := filepath.Join(c.Dir, "backend.token")
	for line := range strings.Lines(providertest.ManualBlocks(t, "reference/http.md", signUpSection, "sh")[0]) {
		c.Must(c.Servers(0), strings.Fields(strings.Replace(line, "backend.token", token, 1))[1:]...)
	}
	var addresses []string
	for _, n := range c.Nodes {
		addresses = append(addresses, c.Address(n))
	}
	config, pem := filepath.Join(c.Dir, "backend.yaml"), filepath.Join(c.Dir, "backend.pem")
	for _, args := range [][]string{
		{"login", strings.Join(addresses, ","), "--token-file", token, "--name", "prod"},
		{"context", "export", "--out", pem},
	} {
		r, err := live.Run(c.Dir, nil, append(args, "--config", config)...)
		require.NoError(t, err)
		require.Zero(t, r.Exit, r.Stderr)
	}

	keys := filepath.Join(c.Dir, "keys")
	mirror := c.StartMirror("m", c.MirrorToken("login", "--all-tenants", "--signing-keys"), "--keys-dir", keys)
	files, err := reader.Open(mirror.Dir)
	require.NoError(t, err)
	tokens, err := provider.New(files, provider.Options{
		SecretKey: [32]byte{1},
		KeyDir:    keys,
		Store:     provider.NewMemory(),
		Pages:     http.NotFoundHandler(),
		Claims:    func(context.Context, string, string) (map[string]any, error) { return nil, provider.ErrNoUser },
	})
	require.NoError(t, err)

	options, err := rpc.SavedOptions(config, "prod")
	require.NoError(t, err)
	client := rpc.NewClient(options)
	t.Cleanup(func() { client.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 3*live.Patience)
	t.Cleanup(cancel)

	path := regexp.MustCompile("`POST (\\S+)`").FindStringSubmatch(providertest.ManualSection(t, "reference/http.md", signUpSection))
	require.NotNil(t, path, "the request in the manual")
	overHTTP := &httpBackend{
		ctx:       ctx,
		client:    &port(t, c, pem).http,
		nodes:     addresses,
		path:      path[1],
		manifests: providertest.ManualBlocks(t, "reference/http.md", signUpSection, "json")[0],
	}
	return &platform{c, tokens, overHTTP, goBackend{ctx, client}}
}

// getsToken reports whether the provider issues a token for a customer's secret.
func (p *platform) getsToken(c customer) bool {
	r := httptest.NewRequest("POST", "https://id.example/"+c.Slug+"/oauth/token", strings.NewReader("grant_type=client_credentials"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.SetBasicAuth("api", c.Secret)
	w := httptest.NewRecorder()
	p.tokens.ServeHTTP(w, r)
	return w.Code == http.StatusOK && bytes.Contains(w.Body.Bytes(), []byte("access_token"))
}

// signUpTogether starts a sign-up for each customer, calls meanwhile, and returns the results.
func signUpTogether(b backend, customers []customer, meanwhile func()) []error {
	errs := make([]error, len(customers))
	var signUps sync.WaitGroup
	for i, c := range customers {
		signUps.Go(func() { errs[i] = b.signUp(c) })
	}
	meanwhile()
	signUps.Wait()
	return errs
}

func TestSignUpFollowsTheManual(t *testing.T) {
	t.Parallel()
	p := newPlatform(t, 3)
	backends := map[string]backend{"http": p.http, "go": p.goRPC}
	for name, b := range backends {
		t.Run(name+"/race for one slug", func(t *testing.T) { testRace(t, p, b, name+"-race") })
		t.Run(name+"/late retries", func(t *testing.T) { testLateRetries(t, p, b, name+"-late") })
		t.Run(name+"/unusable slugs", func(t *testing.T) {
			assert.ErrorIs(t, b.signUp(newCustomer("eve", "platform")), store.ErrExists)
			assert.ErrorIs(t, b.signUp(newCustomer("eve", "Acme")), store.ErrInvalid)
		})
	}

	// The answer to the first request is lost, and the leader dies before the retry, amid other sign-ups.
	for name, b := range backends {
		lost := newCustomer(name+"-lost", name+"-lost")
		if name == "http" {
			path, body, header := p.http.request(lost)
			_, err := p.http.send("POST", path, body, header)
			require.NoError(t, err)
		} else {
			require.NoError(t, b.signUp(lost))
		}

		var customers []customer
		for i := range 6 {
			id := fmt.Sprintf("%s-%d", name, i)
			customers = append(customers, newCustomer(id, id))
		}
		leader := p.Leader()
		require.NoError(t, errors.Join(signUpTogether(b, customers, leader.Kill)...), "%s: sign-ups while the leader dies", name)
		require.NoError(t, b.signUp(lost), "%s: the retry after a lost answer", name)
		for _, c := range append(customers, lost) { // the mirror may have lost its node, and a wait then skips it
			poll.Until(t, live.Patience, "a token of "+c.Slug, func() bool { return p.getsToken(c) })
		}
		leader.Start()
		p.Voting()
	}
}

func testRace(t *testing.T, p *platform, b backend, slug string) {
	var rivals []customer
	for i := range 8 {
		rivals = append(rivals, newCustomer(fmt.Sprint(slug, i), slug))
	}
	errs := signUpTogether(b, rivals, func() {})
	winner := slices.Index(errs, nil)
	require.GreaterOrEqual(t, winner, 0, "nobody has won: %v", errs)
	for i, c := range rivals {
		assert.Equal(t, i == winner, p.getsToken(c), "whether rival %d gets a token", i)
		if i != winner {
			assert.ErrorIs(t, errs[i], store.ErrExists, "rival %d", i)
			assert.ErrorIs(t, b.change(c, offboard), errNoTenant, "the offboarding of rival %d", i)
		}
	}
}

// testLateRetries repeats a sign-up with a remembered key, a forgotten one and a new one, at each stage of its tenant's life.
func testLateRetries(t *testing.T, p *platform, b backend, slug string) {
	ana := newCustomer(slug+"-ana", slug)
	retry := func(stage string, remembered, forgotten, fresh error) {
		t.Helper()
		works, late := p.getsToken(ana), ana
		for key, want := range map[string]error{ana.Key: remembered, keyFrom(time.Now().Add(-11 * time.Minute)): forgotten, keyFrom(time.Now()): fresh} {
			late.Key = key
			assert.ErrorIs(t, b.signUp(late), want, "a retry %s", stage)
			assert.Equal(t, works, p.getsToken(ana), "whether the secret works after a retry %s", stage)
		}
	}

	require.NoError(t, b.signUp(ana))
	require.True(t, p.getsToken(ana), "the first token request")
	retry("after the sign-up", nil, nil, nil)

	require.NoError(t, b.change(ana, suspend))
	require.False(t, p.getsToken(ana), "a token after the suspension")
	retry("during the suspension", nil, nil, nil)
	require.NoError(t, b.change(ana, resume))
	require.True(t, p.getsToken(ana), "a token after resuming")

	require.NoError(t, b.change(ana, offboard))
	require.False(t, p.getsToken(ana), "a token after the offboarding")
	retry("after the offboarding", errNoTenant, store.ErrRequestReused, store.ErrRefused)

	bob := newCustomer(slug+"-bob", slug)
	require.ErrorIs(t, b.signUp(bob), store.ErrRefused, "a former customer's slug")
	bob.Key = keyFrom(time.Now())
	path, body, header := p.http.request(bob)
	_, err := p.http.send("POST", path+"&accept=tenant/"+slug, body, header)
	require.NoError(t, err, "its reuse on purpose")
	require.NoError(t, b.signUp(bob))
	retry("after the slug was reused", errNoTenant, store.ErrRequestReused, store.ErrExists)
	assert.ErrorIs(t, b.change(ana, offboard), errNoTenant, "the former customer's late offboarding")
	assert.True(t, p.getsToken(bob), "a token for the next customer")
}

func TestOffboardingsInARowShareOneArchive(t *testing.T) {
	t.Parallel()
	p := newPlatform(t, 1)
	customers := []customer{newCustomer("1", "one"), newCustomer("2", "two"), newCustomer("3", "three")}
	require.NoError(t, errors.Join(signUpTogether(p.http, customers, func() {})...))
	for _, c := range customers {
		require.NoError(t, p.http.change(c, offboard))
	}

	archives, err := filepath.Glob(filepath.Join(p.Nodes[0].Dir, "deleted", "*.tgz"))
	require.NoError(t, err)
	require.Len(t, archives, len(customers))
	first, err := os.Stat(archives[0])
	require.NoError(t, err)
	for _, path := range archives[1:] {
		other, err := os.Stat(path)
		require.NoError(t, err)
		assert.True(t, os.SameFile(first, other), "%s is a link to the first archive", path)
	}
}
