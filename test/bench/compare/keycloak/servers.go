package main

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/test/bench/nodes"
)

// secret belongs to the client "job" of every tenant and realm. It looks generated, so cpctl stores it with a
// fast hash. Keycloak does not hash the secrets of clients.
var secret = pki.SecretPrefix + (rand.Text() + rand.Text())[:42] + "A" // 32 bytes in base64

// fixedSecret is for Keycloak's administrator and database, and for the clients in databases that later runs reuse. Keycloak
// listens only on 127.0.0.1.
const fixedSecret = "benchmark"

// server is one of the compared products, with all its processes.
type server struct {
	name, dir, address string

	// These paths contain %s for the name of the tenant or realm.
	tokenPath, introspectionPath, keysPath string

	// start starts all processes. The first start also configures them.
	start     func(first bool) error
	warmUp    time.Duration
	processes []*nodes.Process

	startup time.Duration
	turns   map[string][]turn // by workload
}

func newCpctl(name, bin string) *server {
	s := &server{name: name, tokenPath: "/%s/oauth/token", introspectionPath: "/%s/oauth/introspect", keysPath: "/%s/jwks.json"}
	cpctl, node := filepath.Join(bin, "cpctl"), freeAddress()
	configure := func() error {
		commands := []string{"token create --role mirror --name provider --all-tenants --signing-keys --out mirror.token"}
		for _, alg := range algorithms {
			slug := strings.ToLower(alg)
			commands = append(commands,
				fmt.Sprintf("tenant create %s --issuer %s --set key_policy.alg=%s", slug, s.url("/%s", alg), alg),
				"key rotate -t "+slug,
				"scope create read -t "+slug,
				"client create job --grant-type client_credentials --scope read --add audience=job --secret-file - -t "+slug)
		}
		for _, line := range commands {
			c := exec.Command(cpctl, strings.Fields(line)...)
			c.Dir, c.Env, c.Stdin = s.dir, []string{"HOME=" + s.dir, "CPCTL_SERVER=unix:node/cpctl.sock"}, strings.NewReader(secret)
			if _, err := nodes.Timed(c); err != nil {
				return err
			}
		}
		return nil
	}
	s.start = func(first bool) error {
		err := s.launch("ready: ", nil, cpctl, "node", "--data-dir", s.dir+"/node", "--listen", node)
		if err == nil && first {
			err = configure()
		}
		if err != nil {
			return err
		}
		files, keys := "--data-dir="+s.dir+"/mirror", "--keys-dir="+s.dir+"/keys"
		if err := s.launch("ready: ", nil, cpctl, "mirror", files, keys, "--server", node, "--token-file", s.dir+"/mirror.token"); err != nil {
			return err
		}
		return s.launch("ready: ", nil, cpctl+"-provider", files, keys, "--listen", s.address, "--state-dir", s.dir+"/state")
	}
	return s
}

// realm is formatted with a name, an algorithm and a secret. Its tokens have no roles and no profile, like cpctl's.
const realm = `{"realm": %q, "enabled": true, "defaultSignatureAlgorithm": %q,
"clientScopes": [{"name": "read", "protocol": "openid-connect"}],
"clients": [{"clientId": "job", "secret": %q, "serviceAccountsEnabled": true, "fullScopeAllowed": false,
	"defaultClientScopes": [], "optionalClientScopes": ["read"],
	"protocolMappers": [{"name": "audience", "protocol": "openid-connect", "protocolMapper": "oidc-audience-mapper",
		"config": {"included.custom.audience": "job", "access.token.claim": "true", "introspection.token.claim": "true"}}]}]}`

func newKeycloak(dir string) *server {
	const prefix = "/realms/%s/protocol/openid-connect/"
	s := &server{name: "Keycloak", warmUp: *warmUp, tokenPath: prefix + "token", introspectionPath: prefix + "token/introspect", keysPath: prefix + "certs"}
	s.start = func(first bool) error {
		if err := s.launchKeycloak(dir); err != nil || !first {
			return err
		}
		admin, err := s.adminAuthorization()
		if err != nil {
			return err
		}
		for _, alg := range algorithms {
			if err := call("http://"+s.address+"/admin/realms", admin, fmt.Sprintf(realm, strings.ToLower(alg), alg, secret), nil); err != nil {
				return err
			}
		}
		return nil
	}
	return s
}

// launchKeycloak starts the Keycloak that is unpacked in dir.
func (s *server) launchKeycloak(dir string, flags ...string) error {
	host, port, _ := net.SplitHostPort(s.address)
	command := []string{filepath.Join(dir, "bin/kc.sh"), "start", "--optimized", "--cache=local",
		"--db-url=" + databaseURL(s.dir), "--db-username=sa", "--db-password=" + fixedSecret,
		"--http-enabled=true", "--http-host=" + host, "--http-port=" + port, "--hostname=http://" + s.address}
	env := []string{"KC_BOOTSTRAP_ADMIN_USERNAME=admin", "KC_BOOTSTRAP_ADMIN_PASSWORD=" + fixedSecret}
	return s.launch("Listening on", env, append(command, flags...)...)
}

func databaseURL(dir string) string { return "jdbc:h2:file:" + dir + "/db;NON_KEYWORDS=VALUE" }

// adminAuthorization logs in as Keycloak's administrator, and returns the Authorization header.
func (s *server) adminAuthorization() (string, error) {
	var admin tokenResponse
	err := call(s.url(s.tokenPath, "master"), "", "grant_type=password&client_id=admin-cli&username=admin&password="+fixedSecret, &admin)
	return "Bearer " + admin.AccessToken, err
}

// prepare configures the server, times a restart, and warms it up.
func (s *server) prepare(base string) error {
	s.dir, s.address, s.turns = filepath.Join(base, s.name), freeAddress(), map[string][]turn{}
	if err := os.Mkdir(s.dir, 0o700); err != nil {
		return err
	}
	if err := s.start(true); err != nil {
		return err
	}
	s.stop()
	began := time.Now()
	if err := s.start(false); err != nil {
		return err
	}
	if _, err := s.token(algorithms[0]); err != nil {
		return err
	}
	s.startup = time.Since(began)

	// Most of the warm-up has only two connections, which leaves CPU time for the JIT compiler.
	for end := time.Now().Add(s.warmUp); time.Now().Before(end); {
		count := 2
		if time.Until(end) < s.warmUp/5 {
			count = *connections
		}
		var rates []float64
		for _, workload := range workloads {
			t, err := s.load(workload, 3*time.Second, count)
			if err != nil {
				return err
			}
			rates = append(rates, t.rate)
		}
		log.Printf("warming up with %d connections: %.0f per second", count, rates)
	}
	return nil
}

// launch starts a process, and waits for a line of output that contains ready.
func (s *server) launch(ready string, env []string, command ...string) error {
	logFile := filepath.Join(s.dir, "log")
	p, out, err := nodes.Launch(s.name, logFile, env, command...)
	if err != nil {
		return err
	}
	s.processes = append(s.processes, p)
	var stdout strings.Builder
	for lines := bufio.NewScanner(io.TeeReader(out, &stdout)); lines.Scan(); {
		if strings.Contains(lines.Text(), ready) {
			go io.Copy(io.Discard, out)
			return nil
		}
	}
	stderr, _ := os.ReadFile(logFile)
	return fmt.Errorf("%s exited:\n%s%s", command[0], &stdout, stderr)
}

func (s *server) stop() {
	for _, p := range slices.Backward(s.processes) {
		if p.Stop(syscall.SIGTERM) != nil {
			p.End()
		}
	}
	s.processes = nil
}

func (s *server) url(path, alg string) string {
	return "http://" + s.address + fmt.Sprintf(path, strings.ToLower(alg))
}

func freeAddress() string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().String()
}
