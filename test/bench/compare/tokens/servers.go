package main

import (
	"bufio"
	"bytes"
	"crypto/rand"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

type object = map[string]any

// launch starts a subject's process and returns its standard output.
func (b *bench) launch(s *subject, env []string, command ...string) (out io.Reader, err error) {
	s.logFile = filepath.Join(b.dir, fmt.Sprintf("%d.log", len(b.processes)))
	if s.process, out, err = nodes.Launch(s.name, s.logFile, env, command...); err == nil {
		b.processes = append(b.processes, s.process)
	}
	return out, err
}

// launchReady starts a server that prints "ready: URL". Its token endpoint is at path under that URL.
func (b *bench) launchReady(s *subject, path string, env []string, command ...string) error {
	out, err := b.launch(s, env, command...)
	if err != nil {
		return err
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if address, ok := strings.CutPrefix(lines.Text(), "ready: "); ok {
			s.tokenURL = address + path
			go io.Copy(io.Discard, out)
			return nil
		}
	}
	return io.ErrUnexpectedEOF
}

// goServer returns a function that starts this program as a server; see [serve].
func (b *bench) goServer(kind string) func(*subject) error {
	return func(s *subject) error {
		self, err := os.Executable()
		if err != nil {
			return err
		}
		var profile string
		if *profiles != "" {
			name := strings.NewReplacer(",", "", " ", "-", "/", "").Replace(s.tenant.alg + " " + s.name)
			profile = filepath.Join(*profiles, name+".pprof")
		}
		return b.launchReady(s, "/"+s.tenant.slug+"/oauth/token", nil, self, serveCommand, kind, s.tenant.dataDir, s.tenant.slug, profile)
	}
}

// startFosite builds testdata/fosite.go with the dependencies of examples/fosite, and starts it.
func (b *bench) startFosite(s *subject) error {
	source, err := filepath.Abs("tokens/testdata/fosite.go")
	if err != nil {
		return err
	}
	binary := filepath.Join(b.dir, "fosite")
	if err := build("../../../examples/fosite", binary, source); err != nil {
		return err
	}
	return b.launchReady(s, "/token", nil, binary, s.tenant.keyFile(), fastClient, secret, scope, audience)
}

// build compiles a program of the module in dir.
func build(dir, binary, source string) error {
	if out, err := exec.Command("go", "-C", dir, "build", "-o", binary, source).CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", source, err, out)
	}
	return nil
}

// exampleDir is relative to the module, which is the working directory.
const exampleDir = "../../../examples/oidc-provider"

// findLibrary returns the path of oidc-provider's main file.
func findLibrary() (string, error) {
	if _, err := exec.LookPath(*node); err != nil {
		return "", fmt.Errorf("the program node is %w; see -node", errMissing)
	}
	path := filepath.Join(exampleDir, "node_modules/oidc-provider/lib/index.js")
	if _, err := os.Stat(path); err != nil {
		return "", fmt.Errorf("oidc-provider is %w; run: npm ci --prefix examples/oidc-provider", errMissing)
	}
	return filepath.Abs(path)
}

//go:embed library.mjs
var libraryScript string

func (b *bench) startLibrary(s *subject) error {
	library, err := findLibrary()
	if err != nil {
		return err
	}
	settings, err := json.Marshal(object{
		"library": library, "issuer": "https://" + host, "keyFile": s.tenant.keyFile(),
		"client": fastClient, "secret": secret, "scope": scope, "lifetime": lifetime.Seconds(),
	})
	if err != nil {
		return err
	}
	s.warmUpCPU = nodeWarmUp
	env := []string{"NODE_ENV=production", "SETTINGS=" + string(settings)}
	return b.launchReady(s, "/token", env, *node, "--input-type=module", "--eval", libraryScript)
}

func (b *bench) startExample(s *subject) error {
	if _, err := findLibrary(); err != nil {
		return err
	}
	s.warmUpCPU = nodeWarmUp
	t, env := s.tenant, []string{"NODE_ENV=production", "PORT=0", "PROVIDER_SECRET=" + rand.Text() + rand.Text()}
	return b.launchReady(s, "/"+t.slug+"/token", env, *node, filepath.Join(exampleDir, "server.mjs"), t.dataDir, t.keyDir(), t.slug)
}

// startHydra starts Hydra with its cheapest settings: a database in memory, no request log, no
// telemetry, and a secret hash with a single iteration.
func (b *bench) startHydra(s *subject) error {
	if _, err := exec.LookPath(*hydra); err != nil {
		return fmt.Errorf("%w; see -hydra", errMissing)
	}
	ports, err := freePorts()
	if err != nil {
		return err
	}
	env := []string{
		"DSN=memory", "LOG_LEVEL=error", "OAUTH2_HASHERS_PBKDF2_ITERATIONS=1", "STRATEGIES_ACCESS_TOKEN=jwt",
		"URLS_SELF_ISSUER=https://" + host, "SECRETS_SYSTEM=" + rand.Text(), "TTL_ACCESS_TOKEN=" + lifetime.String(),
		"SERVE_PUBLIC_HOST=127.0.0.1", fmt.Sprint("SERVE_PUBLIC_PORT=", ports[0]),
		"SERVE_ADMIN_HOST=127.0.0.1", fmt.Sprint("SERVE_ADMIN_PORT=", ports[1]),
	}
	out, err := b.launch(s, env, *hydra, "serve", "all", "--dev", "--sqa-opt-out")
	if err != nil {
		return err
	}
	go io.Copy(io.Discard, out)
	s.tokenURL = fmt.Sprintf("http://127.0.0.1:%d/oauth2/token", ports[0])

	admin := fmt.Sprintf("http://127.0.0.1:%d/admin", ports[1])
	client := object{
		"client_id": fastClient, "client_secret": secret, "grant_types": []string{"client_credentials"},
		"scope": scope, "audience": []string{audience},
	}
	for end := time.Now().Add(nodes.Patience); ; time.Sleep(100 * time.Millisecond) {
		err := sendJSON(http.MethodPost, admin+"/clients", client)
		if err == nil {
			break
		}
		if _, exited := s.process.CPU(); exited != nil || time.Now().After(end) {
			return err
		}
	}
	return sendJSON(http.MethodPut, admin+"/keys/hydra.jwt.access-token", object{"keys": []any{s.tenant.key}})
}

// freePorts returns two unused loopback ports.
func freePorts() (ports [2]int, err error) {
	for i := range ports {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return ports, err
		}
		defer listener.Close()
		ports[i] = listener.Addr().(*net.TCPAddr).Port
	}
	return ports, nil
}

func sendJSON(method, url string, body object) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	r, err := http.NewRequest(method, url, bytes.NewReader(text))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	response, err := httpClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %s", method, url, response.Status, text)
	}
	return err
}
