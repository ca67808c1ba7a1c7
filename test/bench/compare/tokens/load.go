package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// callers is the number of concurrent requests.
const callers = 8

// CPU time of a server's warm-up. Node.js needs thousands of requests to optimize its code.
const (
	goWarmUp   = 500 * time.Millisecond
	nodeWarmUp = 8 * time.Second
)

var (
	httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: requestRate, DisableCompression: true}, Timeout: time.Minute}

	// oidc-provider issues a JWT only for a resource. Hydra calls that parameter audience.
	requestBody = url.Values{"grant_type": {"client_credentials"}, "scope": {scope}, "resource": {audience}, "audience": {audience}}.Encode()
)

// subject is a server process and the requests that it receives.
type subject struct {
	name   string
	tenant *tenant

	// credentials returns the credentials of the nth request. Nil means those of fastClient.
	credentials func(n int64) (id, secret string)
	// manyAddresses gives each request its own X-Forwarded-For, so that no limit per address applies.
	manyAddresses bool
	// status is the expected status of every response. Zero means 200.
	status int
	// body replaces requestBody, and every response must contain expect.
	body, expect string
	// client replaces httpClient.
	client *http.Client

	// accessToken, if set, makes the nth request a GET with a person's token. The response must name that person
	// in subjectHeader, unless that is empty.
	accessToken   func(n int64) (token, person string)
	subjectHeader string

	process   *nodes.Process
	logFile   string
	tokenURL  string
	warmUpCPU time.Duration // zero means goWarmUp

	sent  atomic.Int64
	rates []float64 // responses per CPU second, by turn
}

// request sends the subject's request and returns the response's body.
func (s *subject) request() ([]byte, error) {
	if s.accessToken != nil {
		return s.present()
	}
	return s.post(s.tokenURL)
}

func (s *subject) post(url string) ([]byte, error) {
	r, err := http.NewRequest(http.MethodPost, url, strings.NewReader(cmp.Or(s.body, requestBody)))
	if err != nil {
		return nil, err
	}
	r.Host = host
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	n := s.sent.Add(1)
	if s.manyAddresses {
		r.Header.Set("X-Forwarded-For", fmt.Sprintf("10.%d.%d.%d", byte(n>>16), byte(n>>8), byte(n)))
	}
	if s.credentials != nil {
		r.SetBasicAuth(s.credentials(n))
	} else {
		r.SetBasicAuth(fastClient, secret)
	}
	response, err := cmp.Or(s.client, httpClient).Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	expected := response.StatusCode == cmp.Or(s.status, http.StatusOK) && bytes.Contains(body, []byte(s.expect))
	if err == nil && !expected {
		err = fmt.Errorf("unexpected response %s: %s", response.Status, body)
	}
	return body, err
}

// load sends requests from all callers for as long as more returns true.
func (s *subject) load(more func() bool) error {
	return repeat(func() error { _, err := s.request(); return err }, more)
}

// repeat makes each caller call send once, and again for as long as more returns true.
func repeat(send func() error, more func() bool) error {
	var wg sync.WaitGroup
	var errs [callers]error
	for i := range callers {
		wg.Go(func() {
			for first := true; errs[i] == nil && (first || more()); first = false {
				errs[i] = send()
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs[:]...)
}

// warmUp checks the server's token, and then sends requests that are not measured.
func (s *subject) warmUp() error {
	body, err := s.request()
	if err != nil || s.status != 0 {
		return err
	}
	if s.expect != activeToken {
		if err := s.verifyToken(body); err != nil {
			return err
		}
	}
	start, err := s.process.CPU()
	if err != nil {
		return err
	}
	return s.load(func() bool {
		used, err := s.process.CPU()
		return err == nil && used-start < cmp.Or(s.warmUpCPU, goWarmUp)
	})
}

type tokenResponse struct {
	AccessToken  string `json:"access_token"`
	RefreshToken string `json:"refresh_token"`
}

// tokens sends the subject's request and decodes the response.
func (s *subject) tokens() (response tokenResponse, err error) {
	body, err := s.request()
	if err == nil {
		err = json.Unmarshal(body, &response)
	}
	return response, err
}

// verifyToken checks that a response has a JWT for the audience, signed with the tenant's key.
func (s *subject) verifyToken(body []byte) error {
	var response tokenResponse
	if err := json.Unmarshal(body, &response); err != nil {
		return err
	}
	jws, err := jose.ParseSignedCompact(response.AccessToken, []jose.SignatureAlgorithm{jose.SignatureAlgorithm(s.tenant.alg)})
	if err != nil {
		return err
	}
	claims, err := jws.Verify(s.tenant.key.Public())
	if err == nil && !strings.Contains(string(claims), audience) {
		err = errors.New("the token has no audience")
	}
	return err
}

// measure runs one turn.
func (s *subject) measure(length time.Duration) error {
	end := time.Now().Add(length)
	rate, err := s.rate(func() bool { return time.Now().Before(end) })
	s.rates = append(s.rates, rate)
	return err
}

// rate calls [subject.load], and returns the responses per CPU second of the server.
func (s *subject) rate(more func() bool) (float64, error) {
	before, err := s.process.CPU()
	if err != nil {
		return 0, err
	}
	sent := s.sent.Load()
	if err := s.load(more); err != nil {
		return 0, err
	}
	after, err := s.process.CPU()
	return float64(s.sent.Load()-sent) / (after - before).Seconds(), err
}
