package main

import (
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// Names of the subjects that the others are compared with.
const (
	nameLimit    = "net/http and one signature"
	nameProvider = "cpctl-provider"

	nameIntrospection = "cpctl-provider, introspection"
	nameRefresh       = "cpctl-provider, refresh"
	nameExchange      = "cpctl-provider, exchange"
)

// bench owns the files and processes of a run.
type bench struct {
	dir        string
	redisFlags []string // make cpctl-provider use the run's Redis
	subjects   []*subject
	processes  []*nodes.Process

	// single and crowded publish the files of a host with one ES256 tenant and with many, once.
	single, crowded func() (*tenant, error)
}

// addSubjects starts a process for each row of the result.
func (b *bench) addSubjects() error {
	t, err := b.single()
	if err != nil {
		return err
	}
	all := []*tenant{t}
	for _, alg := range []string{"EdDSA", "RS256"} {
		other, err := publishTenants(filepath.Join(b.dir, alg), alg, 1)
		if err != nil {
			return err
		}
		all = append(all, other)
	}
	provider := b.providerServer(b.redisFlags...)
	for _, t := range all {
		err = errors.Join(
			b.add(&subject{name: nameLimit, tenant: t}, b.goServer("limit")),
			b.add(&subject{name: nameProvider, tenant: t}, provider),
			b.add(&subject{name: "cpctl-provider, --state-dir", tenant: t}, b.providerServer("--state-dir", filepath.Join(b.dir, t.alg+"-state"))),
			b.add(&subject{name: "library, in memory", tenant: t}, b.goServer("library")),
		)
		if t.alg != "EdDSA" { // fosite cannot sign with it
			err = errors.Join(err,
				b.add(&subject{name: "ory/fosite, minimal", tenant: t}, b.startFosite),
				b.add(&subject{name: "oidc-provider, in memory", tenant: t}, b.startLibrary),
				b.add(&subject{name: "examples/oidc-provider", tenant: t}, b.startExample),
				b.add(&subject{name: "Ory Hydra", tenant: t}, b.startHydra),
			)
		}
		if err != nil {
			return err
		}
	}

	startCrowded := func(s *subject) (err error) {
		if s.tenant, err = b.crowded(); err != nil {
			return err
		}
		return provider(s)
	}
	behindProxy := b.providerServer(append([]string{"--trusted-proxy", "127.0.0.1"}, b.redisFlags...)...)
	slow := func(int64) (string, string) { return slowClient, secret }
	wrong := func(n int64) (string, string) { return slowClient, secret + strconv.FormatInt(n, 10) }
	unknown := func(n int64) (string, string) { return "unknown-" + strconv.FormatInt(n, 10), secret }
	return errors.Join(
		b.add(&subject{name: fmt.Sprintf("cpctl-provider, %d tenants", *tenants), tenant: t}, startCrowded),
		b.add(&subject{name: "cpctl-provider, argon2id hash", tenant: t, credentials: slow}, provider),
		b.add(&subject{name: "cpctl-provider, argon2id hash, wrong secret", tenant: t, credentials: wrong, manyAddresses: true, status: http.StatusUnauthorized}, behindProxy),
		b.add(&subject{name: "cpctl-provider, unknown client ID", tenant: t, credentials: unknown, status: http.StatusUnauthorized}, provider),
		b.add(&subject{name: nameIntrospection, tenant: t}, b.startIntrospection),
		b.add(&subject{name: nameRefresh, tenant: t}, b.refreshServer(b.redisFlags...)),
		b.add(&subject{name: nameExchange, tenant: t}, b.startExchange),
		b.add(&subject{name: "cpctl-provider, refresh, --state-dir", tenant: t}, b.refreshServer("--state-dir", filepath.Join(b.dir, "refresh-state"))),
		b.add(&subject{name: "cpctl-provider, new TLS connection, ECDSA", tenant: t}, b.tlsServer("ES256")),
		b.add(&subject{name: "cpctl-provider, new TLS connection, RSA", tenant: t}, b.tlsServer("RS256")),
	)
}

// errMissing means that an optional program is not installed.
var errMissing = errors.New("not installed")

// add starts a subject's server if -rows selects it. The function start sets the subject's process and URL.
func (b *bench) add(s *subject, start func(*subject) error) error {
	if !rows.MatchString(s.tenant.alg + " " + s.name) {
		return nil
	}
	err := start(s)
	if errors.Is(err, errMissing) {
		log.Printf("skipping %s, %s: %v", s.tenant.alg, s.name, err)
		return nil
	}
	if err != nil {
		output, _ := os.ReadFile(s.logFile)
		return fmt.Errorf("start %s: %w\n%s", s.name, err, output)
	}
	b.subjects = append(b.subjects, s)
	return nil
}

func (b *bench) find(alg, name string) *subject {
	for _, s := range b.subjects {
		if s.tenant.alg == alg && s.name == name {
			return s
		}
	}
	return nil
}

func (b *bench) stop() {
	for _, p := range b.processes {
		if p.Stop(syscall.SIGTERM) != nil { // SIGTERM lets a server finish its profile
			p.End()
		}
	}
}
