package redisstore

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// errInvalidURL replaces the errors of the parsers, which can quote a part of the password.
var errInvalidURL = errors.New("invalid Redis URL: want redis://HOST:PORT/DB, rediss://HOST:PORT/DB or unix:///PATH; " +
	"check for an unknown or invalid option; " +
	`in a password, use percent-encoding for special characters, such as %2F for "/"`)

var errSentinelOptions = errors.New("master_name must not be empty, and commands must not be routed to replicas")

// parseURL parses the URL of a server. Its error quotes nothing.
func parseURL(serverURL string) (*url.URL, error) {
	parsed, err := url.Parse(serverURL)
	if err != nil || !strings.Contains(serverURL, "://") {
		return nil, errInvalidURL
	}
	if cutsPassword(parsed) || hasPasswordInAddress(parsed) {
		return nil, errInvalidURL
	}
	return parsed, nil
}

// cutsPassword reports whether a "/", "?" or "#" in the password has made the parser look for the host too early.
// A part of the password would then be taken for the address, and appear in each connection error.
//
// The sign is an "@" after the host. go-redis rejects most of those itself, so this covers only the parts that it
// ignores or accepts unchecked.
func cutsPassword(u *url.URL) bool {
	if strings.Contains(u.Fragment, "@") {
		return true
	}
	for parameter := range strings.SplitSeq(u.RawQuery, "&") {
		if _, err := url.ParseQuery(parameter); err != nil && strings.Contains(parameter, "@") {
			return true
		}
	}
	mayHaveUser := u.User != nil || u.Host != ""
	return u.Scheme == "unix" && mayHaveUser && strings.Contains(u.Path, "@/")
}

// hasPasswordInAddress reports whether a password was written into an address, as in the notation of some other
// clients: HOST,password=PASSWORD or addr=PASSWORD@HOST. It too would appear in each connection error.
func hasPasswordInAddress(u *url.URL) bool {
	if strings.Contains(strings.ToLower(u.Host+u.Path), "password=") {
		return true
	}
	return slices.ContainsFunc(u.Query()["addr"], func(address string) bool { return strings.Contains(address, "@") })
}

// urlError returns the error for a URL that go-redis has rejected with err.
func urlError(serverURL string, err error) error {
	mayHavePassword := strings.Contains(serverURL, "@") || strings.Contains(strings.ToLower(serverURL), "password")
	if mayHavePassword && !errors.Is(err, errSentinelOptions) {
		return errInvalidURL
	}
	return fmt.Errorf("invalid Redis URL: %w", err)
}
