package signup

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
	"uuid"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

// retryPause is the backend's delay before it repeats a request.
const retryPause = 20 * time.Millisecond

// manifests are those of the manual, with an algorithm.
const manifests = `[{"kind": "tenant", "slug": %[1]q, "issuer": %[2]q, "key_policy": {"auto_rotate": true, "alg": %[3]q}},
 {"kind": "client", "tenant": %[1]q, "client_id": "api", "grant_types": ["client_credentials"], "client_secret": %[4]q}]`

// Customer is a tenant with one client.
type Customer struct {
	// Took is the time from the first request of the sign-up to the response with the first token.
	Took time.Duration

	number            int // selects the node, as a load balancer would
	slug, alg, secret string
	manifests         []byte
}

func (c *Customer) owner() string { return "signup/" + c.slug }
func (c *Customer) path() string  { return "/v1/tenants/" + c.slug }

// newCustomer returns a customer with a random slug, because customers do not arrive in alphabetical order.
func (p *Platform) newCustomer(alg string) *Customer {
	random := make([]byte, 32)
	rand.Read(random)
	c := &Customer{
		number: int(p.customers.Add(1)),
		slug:   "c-" + uuid.New().String()[:18],
		alg:    alg,
		secret: pki.SecretPrefix + base64.RawURLEncoding.EncodeToString(random),
	}
	c.manifests = fmt.Appendf(nil, manifests, c.slug, p.issuers+"/"+c.slug, alg, c.secret)
	return c
}

func (p *Platform) nodeFor(c *Customer) api { return p.backend[c.number%len(p.backend)] }

// SignUp signs up a customer whose keys have the given algorithm. It fails unless the first token request succeeds.
func (p *Platform) SignUp(alg string) (*Customer, error) {
	c := p.newCustomer(alg)
	return c, p.signUp(p.nodeFor(c), c, "")
}

func (p *Platform) signUp(node api, c *Customer, waitQuery string) error {
	began := time.Now()

	apply := request{"POST", "/v1/apply?create_only=true&owner=" + c.owner(), idempotent(), c.manifests}
	if _, err := p.retry(node, apply); err != nil {
		return err
	}
	if _, err := p.checkOwner(node, c); err != nil {
		return err
	}
	if _, err := p.retry(node, request{method: "GET", path: c.path() + "/wait" + waitQuery}); err != nil {
		return err
	}
	token, err := p.provider.send(c.tokenRequest())
	c.Took = time.Since(began)
	if err != nil {
		return err
	}

	keys, err := p.provider.send(request{method: "GET", path: "/" + c.slug + "/jwks.json"})
	if err != nil {
		return err
	}
	if err := VerifyToken(token.body, keys.body, c.alg, p.issuers+"/"+c.slug); err != nil {
		return fmt.Errorf("the first token of %s: %w", c.slug, err)
	}
	return nil
}

// Offboard deletes a customer, and returns the time until every server had the deletion.
func (p *Platform) Offboard(c *Customer) (time.Duration, error) {
	node, began := p.nodeFor(c), time.Now()

	etag, err := p.checkOwner(node, c)
	if err != nil {
		return 0, err
	}
	header := idempotent()
	header.Set("If-Match", etag)
	if _, err := p.retry(node, request{method: "DELETE", path: c.path(), header: header}); err != nil {
		return 0, err
	}
	if _, err := p.retry(node, request{method: "GET", path: c.path() + "/wait?all=true"}); err != nil {
		return 0, err
	}
	took := time.Since(began)

	token, err := p.provider.send(c.tokenRequest())
	if err == nil && token.status != http.StatusNotFound {
		err = fmt.Errorf("a token request for the deleted tenant %s: status %d, want 404", c.slug, token.status)
	}
	return took, err
}

// checkOwner fails unless the tenant is the customer's, and returns its ETag.
func (p *Platform) checkOwner(node api, c *Customer) (etag string, err error) {
	got, err := p.retry(node, request{method: "GET", path: c.path()})
	if err != nil {
		return "", err
	}
	var tenant struct {
		Applied struct{ Owner string }
	}
	if err := json.Unmarshal(got.body, &tenant); err != nil || tenant.Applied.Owner != c.owner() {
		return "", fmt.Errorf("the owner is not %s: %s", c.owner(), got.body)
	}
	return got.etag, nil
}

// retry repeats a request after status 503 or 504, as the manual says. Any other status but 200 is an error.
func (p *Platform) retry(node api, r request) (response, error) {
	for deadline := time.Now().Add(nodes.Patience); ; {
		got, err := node.send(r)
		if err != nil || got.status == http.StatusOK {
			return got, err
		}
		temporary := got.status == http.StatusServiceUnavailable || got.status == http.StatusGatewayTimeout
		if !temporary || time.Now().After(deadline) {
			return got, fmt.Errorf("%s %s: status %d: %s", r.method, r.path, got.status, got.body)
		}
		p.Retries.Add(1)
		time.Sleep(retryPause)
	}
}

func idempotent() http.Header { return http.Header{"Idempotency-Key": {uuid.NewV7().String()}} }

func (c *Customer) tokenRequest() request {
	header := http.Header{
		"Authorization": {"Basic " + base64.StdEncoding.EncodeToString([]byte("api:"+c.secret))},
		"Content-Type":  {"application/x-www-form-urlencoded"},
	}
	return request{"POST", "/" + c.slug + "/oauth/token", header, []byte("grant_type=client_credentials")}
}

// VerifyToken checks the algorithm, signature and issuer of the access token in the body of a token response.
func VerifyToken(body, jwks []byte, alg, issuer string) error {
	var response struct {
		AccessToken string `json:"access_token"`
	}
	if err := json.Unmarshal(body, &response); err != nil || response.AccessToken == "" {
		return fmt.Errorf("the response has no token: %s", body)
	}
	var keys jose.JSONWebKeySet
	if err := json.Unmarshal(jwks, &keys); err != nil {
		return fmt.Errorf("read the keys: %w", err)
	}
	jws, err := jose.ParseSignedCompact(response.AccessToken, []jose.SignatureAlgorithm{jose.SignatureAlgorithm(alg)})
	if err != nil {
		return err
	}
	payload, err := jws.Verify(keys)
	if err != nil {
		return err
	}
	var claims struct{ Iss string }
	if err := json.Unmarshal(payload, &claims); err != nil || claims.Iss != issuer {
		return fmt.Errorf("the issuer is not %s: %s", issuer, payload)
	}
	return nil
}
