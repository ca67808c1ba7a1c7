//go:build integration && linux

package provider

import (
	"strings"
	"testing"
)

func TestInvalidFlagsAreExplained(t *testing.T) {
	dir := t.TempDir()
	short := writeFile(t, dir, "short", "hunter2\n")
	for args, want := range map[string]string{
		"serve":                                  `unknown command "serve"`,
		"--listen=":                              "--listen is required",
		"--listen 8080":                          "want HOST:PORT",
		"--register-node http://127.0.0.1:7790":  "want HOST:PORT",
		"--max-age 1s":                           "at least 10s",
		"--refresh-retry 0":                      "between 10s and 24h",
		"--login-rate -1":                        "must not be negative",
		"--log-format xml":                       "text or json",
		"--trusted-proxy proxy.test":             "want an IP address or a network",
		"--tls-key-file k":                       "must be used together",
		"--data-dir " + dir + "/none":            "cpctl mirror",
		"--secret-key-file " + short:             "at least 32 random characters",
		"--upstreams " + dir + "/none":           "no such file",
		"--redis unix://" + dir:                  "requires --secret-key-file",
		"--redis unix://:hunter2@" + dir:         "use --redis-password-file",
		"--redis-password-file " + short:         "requires --redis",
		"CPCTL_PROVIDER_MAX_AGE=soon":            `invalid CPCTL_PROVIDER_MAX_AGE="soon"`,
		"CPCTL_PROVIDER_REDIS=unix://:hunter2@/": "requires --secret-key-file",
	} {
		flags, env := strings.Fields(args), []string(nil)
		if strings.HasPrefix(args, "CPCTL_") {
			flags, env = env, flags
		}
		result := runProvider(t, env, append([]string{"--listen", "127.0.0.1:0", "--data-dir", dir}, flags...)...).want(exitUsage, want)
		if strings.Contains(result.text, "hunter2") {
			t.Errorf("%s: the error has a secret: %s", args, result.text)
		}
	}
	runProvider(t, nil, "--listen", "127.0.0.1:99999", "--data-dir", dir).want(exitFailure, "--listen")
}
