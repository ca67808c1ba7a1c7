package main

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const grant = "grant_type=client_credentials&scope=read"

var basicAuth = "Basic " + base64.StdEncoding.EncodeToString([]byte("job:"+secret))

// turn is the result of one run of wrk. The percentiles are in milliseconds.
type turn struct{ rate, p50, p99 float64 }

// load runs wrk, which takes much less CPU time from the servers than a client in Go would. It fails if any response is wrong.
func (s *server) load(workload string, length time.Duration, connections int) (t turn, err error) {
	alg := workload
	if workload == introspection {
		alg = "RS256"
	}
	token, err := s.token(alg)
	if err != nil {
		return t, err
	}
	path, body, want := s.tokenPath, grant, `"access_token":"ey`
	if workload == introspection {
		path, body, want = s.introspectionPath, "token="+token, `"active":true`
	}
	out, err := exec.Command("wrk", "-t1", fmt.Sprint("-c", connections), fmt.Sprint("-d", length.Seconds()), "--timeout=10s",
		"-s", "keycloak/load.lua", s.url(path, alg), "--", basicAuth, body, want).CombinedOutput()
	if err != nil {
		return t, fmt.Errorf("wrk: %w\n%s", err, out)
	}
	_, result, _ := strings.Cut(string(out), "result:")
	var failed int
	if _, err := fmt.Sscan(result, &t.rate, &t.p50, &t.p99, &failed); err != nil || failed > 0 {
		return t, fmt.Errorf("%s: requests failed:\n%s", workload, out)
	}
	return t, nil
}

type tokenResponse struct {
	AccessToken string `json:"access_token"`
}

// token requests a token, and verifies its algorithm and signature.
func (s *server) token(alg string) (string, error) {
	var response tokenResponse
	if err := call(s.url(s.tokenPath, alg), basicAuth, grant, &response); err != nil {
		return "", err
	}
	var keys jose.JSONWebKeySet
	if err := call(s.url(s.keysPath, alg), "", "", &keys); err != nil {
		return "", err
	}
	jws, err := jose.ParseSignedCompact(response.AccessToken, []jose.SignatureAlgorithm{jose.SignatureAlgorithm(alg)})
	if err == nil {
		_, err = jws.Verify(keys)
	}
	return response.AccessToken, err
}

// call posts a form or a JSON object, or sends a GET if body is empty. It decodes the response unless result is nil.
func call(url, authorization, body string, result any) error {
	if body == "" {
		return send(http.MethodGet, url, authorization, body, result)
	}
	return send(http.MethodPost, url, authorization, body, result)
}

// send is like [call], with any method.
func send(method, url, authorization, body string, result any) error {
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	if strings.HasPrefix(body, "{") {
		r.Header.Set("Content-Type", "application/json")
	} else if body != "" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	if authorization != "" {
		r.Header.Set("Authorization", authorization)
	}
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		return fmt.Errorf("%s: %s: %s", url, response.Status, text)
	}
	if err != nil || result == nil {
		return err
	}
	return json.Unmarshal(text, result)
}
