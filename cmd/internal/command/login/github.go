package login

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/internal/base/loop"
	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// GitHub Actions sets these variables in jobs that have the permission "id-token: write".
const (
	githubURLVariable   = "ACTIONS_ID_TOKEN_REQUEST_URL"
	githubTokenVariable = "ACTIONS_ID_TOKEN_REQUEST_TOKEN"
)

// githubRetryDelays are the delays between attempts to get a JWT while GitHub is unavailable.
var githubRetryDelays = []time.Duration{200 * time.Millisecond, time.Second, 3 * time.Second}

// githubJWT requests a JWT for the running GitHub Actions job.
func githubJWT(ctx context.Context, getenv func(string) string, audience string) (string, error) {
	if getenv == nil || getenv(githubURLVariable) == "" || getenv(githubTokenVariable) == "" {
		return "", cli.Usagef("there is no JWT to log in with").
			WithHint("pass --token-file FILE with a JWT for the audience %s\n"+
				"in GitHub Actions, give the job \"permissions: {id-token: write}\" instead; pull requests from forks cannot have it\n"+
				"people need a trust that was created with --client-id", audience)
	}
	endpoint, err := url.Parse(getenv(githubURLVariable))
	if err != nil {
		return "", cli.Usagef("%s is not a valid URL", githubURLVariable)
	}
	if err := checkEncrypted(endpoint); err != nil {
		return "", err
	}
	query := endpoint.Query()
	query.Set("audience", audience)
	endpoint.RawQuery = query.Encode()

	for attempt := 0; ; attempt++ {
		jwt, err := fetchGitHubJWT(ctx, endpoint.String(), getenv(githubTokenVariable))
		if !errors.Is(err, store.ErrUnavailable) || attempt == len(githubRetryDelays) {
			return jwt, err
		}
		if !loop.Sleep(ctx, githubRetryDelays[attempt]) {
			return "", err
		}
	}
}

// fetchGitHubJWT makes one request. The error has CodeUnavailable if a retry may succeed.
func fetchGitHubJWT(ctx context.Context, endpoint, bearer string) (string, error) {
	client, err := issuerClient(ctx, "")
	if err != nil {
		return "", err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint, nil)
	if err != nil {
		return "", err
	}
	request.Header.Set("Authorization", "Bearer "+bearer)
	request.Header.Set("Accept", "application/json")

	response, err := client.Do(request)
	if err != nil {
		return "", store.Errorf(store.CodeUnavailable, "cannot get a JWT from GitHub Actions: %v", err)
	}
	defer response.Body.Close()
	switch status := response.StatusCode; {
	case status >= 500 || status == http.StatusTooManyRequests:
		return "", store.Errorf(store.CodeUnavailable, "cannot get a JWT from GitHub Actions: HTTP status %d", status)
	case status != http.StatusOK:
		return "", store.Errorf(store.CodeDenied, "GitHub Actions refused to issue a JWT: HTTP status %d", status).
			WithHint("check that the job has \"permissions: {id-token: write}\"")
	}

	var body struct{ Value string }
	if json.NewDecoder(io.LimitReader(response.Body, 2*cluster.MaxJWT)).Decode(&body) != nil || body.Value == "" {
		return "", store.Errorf(store.CodeUnavailable, "the response from GitHub Actions contains no JWT")
	}
	return body.Value, nil
}
