//go:build linux || darwin

package main

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"time"
)

// config holds the command-line flags.
type config struct {
	listen, dataDir, keysDir string
	redisURL, secretKeyFile  string
	maxAge                   time.Duration
	allowedNetworks          []netip.Prefix
	caFile                   string
}

// parseFlags parses and validates the command line. It prints any error to stderr.
func parseFlags(args []string, stderr io.Writer) (config, error) {
	var c config
	flags := flag.NewFlagSet("example", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&c.listen, "listen", "", "serve only the provider, on `HOST:PORT`, instead of running the demo")
	flags.StringVar(&c.dataDir, "data-dir", "", "read the published files of the mirror in `DIR`")
	flags.StringVar(&c.keysDir, "keys-dir", "", "read the mirror's signing keys from `DIR`")
	flags.StringVar(&c.redisURL, "redis", "", "store sessions and tokens in Redis or Valkey at `URL` instead of in memory; the password is read from REDIS_PASSWORD")
	flags.StringVar(&c.secretKeyFile, "secret-key-file", "", "read the key that all replicas share from `FILE`; create it with \"openssl rand -hex 32\"")
	flags.DurationVar(&c.maxAge, "max-age", time.Minute, "fail "+healthPath+" if the files are older than `DURATION`")
	flags.StringVar(&c.caFile, "ca-file", "", "trust only the CAs in the PEM `FILE` when fetching clients' metadata documents and keys")
	flags.Func("allow-network", "allow fetching clients' metadata documents and keys from the private network `CIDR` (repeatable)", func(value string) error {
		network, err := netip.ParsePrefix(value)
		c.allowedNetworks = append(c.allowedNetworks, network)
		return err
	})
	if err := flags.Parse(args); err != nil {
		return c, err
	}

	var providerFlag string
	flags.Visit(func(f *flag.Flag) {
		if f.Name != "data-dir" && f.Name != "keys-dir" {
			providerFlag = f.Name
		}
	})
	var err error
	switch {
	case flags.NArg() > 0:
		err = errors.New("only flags are allowed as arguments; -h lists them")
	case c.listen == "" && (providerFlag != "" || demo.run == nil):
		err = errors.New("-listen is required")
	case (c.dataDir == "") != (c.keysDir == ""):
		err = errors.New("-data-dir and -keys-dir must be used together")
	case c.listen != "" && c.dataDir == "":
		err = errors.New("-listen requires -data-dir and -keys-dir")
	case c.redisURL != "" && c.secretKeyFile == "":
		err = errors.New("-redis requires -secret-key-file, because all replicas must use the same key")
	case hasPassword(c.redisURL):
		err = errors.New("-redis must not contain a password, because other users can read process arguments: set REDIS_PASSWORD")
	case c.maxAge <= 0:
		err = errors.New("-max-age must be positive")
	}
	if err != nil {
		fmt.Fprintln(stderr, "example:", err)
	}
	return c, err
}

// hasPassword reports whether a URL has the form SCHEME://USER:PASSWORD@HOST, even if it is invalid.
func hasPassword(url string) bool {
	_, rest, _ := strings.Cut(url, "://")
	user, _, found := strings.Cut(rest, "@")
	return found && strings.Contains(user, ":")
}

// secretKey returns the key in -secret-key-file, or a random key if there is no such flag.
func (c config) secretKey() (key [32]byte, err error) {
	if c.secretKeyFile == "" {
		rand.Read(key[:])
		return key, nil
	}
	text, err := os.ReadFile(c.secretKeyFile)
	if err != nil {
		return key, fmt.Errorf("-secret-key-file: %w", err)
	}
	decoded, err := hex.DecodeString(strings.Trim(string(text), "\ufeff \t\r\n"))
	if err != nil || len(decoded) != len(key) {
		return key, fmt.Errorf("%s must contain 64 hexadecimal digits as ASCII text: create it with \"openssl rand -hex 32\"", c.secretKeyFile)
	}
	return [32]byte(decoded), nil
}

// rootCAs returns the certificates in -ca-file, or nil for the system's.
func (c config) rootCAs() (*x509.CertPool, error) {
	if c.caFile == "" {
		return nil, nil
	}
	text, err := os.ReadFile(c.caFile)
	if err != nil {
		return nil, fmt.Errorf("-ca-file: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM([]byte(strings.TrimPrefix(string(text), "\ufeff"))) {
		return nil, fmt.Errorf("%s contains no PEM certificate", c.caFile)
	}
	return pool, nil
}
