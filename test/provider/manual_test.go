//go:build integration && linux

package provider

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/providertest"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// terminal is a shell that runs the commands of the guide, with free ports in place of the documented ones.
type terminal struct {
	*providertest.Process
	t            *testing.T
	replacements []string
}

func (s *terminal) replace(text string) string {
	return strings.NewReplacer(s.replacements...).Replace(text)
}

// follow runs steps, which must succeed. The file "output" then has the output of the last one.
func (s *terminal) follow(steps ...providertest.Step) {
	s.t.Helper()
	for _, step := range steps {
		if strings.HasSuffix(step.Command, "&") {
			fmt.Fprintln(s.Input, s.replace(step.Command))
			s.Next("ready")
			continue
		}
		fmt.Fprintf(s.Input, "{ %s; } </dev/null >output; echo \"status: $?\"\n", s.replace(step.Command))
		if status := s.Next("status"); status != "0" {
			s.t.Fatalf("%s: exit status %s", step.Command, status)
		}
	}
}

// TestManual follows the first two pages of the guide, with the npm package oidc-provider as the SSO. A
// person and the official MCP SDKs log in through Chromium. TestGuide in test/manual compares the output
// of the commands that need no SSO.
func TestManual(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"curl", "jq"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	dir := tempdir.Short(t)
	must(t, os.Mkdir(dir+"/bin", 0o700))
	for _, name := range []string{"cpctl", "cpctl-provider"} { // see TestMain
		must(t, os.Symlink(live.Self(), dir+"/bin/"+name))
	}
	address, raft := live.ReserveAddress(t), live.ReserveAddress(t)
	shell := exec.Command("bash")
	shell.Dir = dir
	shell.Env = live.Environ(dir, "PATH="+dir+"/bin:"+os.Getenv("PATH"), "CPCTL_LISTEN="+raft, "CPCTL_TIMEOUT=2m")
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	s := &terminal{Process: providertest.Start(t, shell), t: t, replacements: []string{
		"127.0.0.1:8080", address, "127.0.0.1:7790", live.ReserveAddress(t), "127.0.0.1:7700", raft,
	}}
	t.Cleanup(func() { syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) }) // this also ends the shell's jobs
	issuer, work := "http://"+address, dir+"/cpctl-guide"

	for _, heading := range []string{"Start a node", "Create a tenant", "Create a client", "Start the provider", "Get a token"} {
		s.follow(providertest.ManualSteps(t, "tokens/1-first-token.md", heading)...)
	}
	response := page{t: t, text: readFile(t, work+"/token.json")}
	payload(t, response.field("access_token")).want(http.StatusOK, `"aud":["https://api.acme.example"]`, `"sub":"batch"`)

	t.Run("people", func(t *testing.T) {
		long.Test(t) // it installs npm packages, builds the MCP programs and starts Chromium
		s.t = t
		repository := providertest.Repository(t)
		packages := providertest.InstallNPM(t, repository+"/examples/oidc-provider")
		upstream := writeFile(t, packages, "upstream.mjs", readFile(t, "testdata/upstream.mjs"))
		sso := providertest.Start(t, exec.Command("node", upstream, issuer+"/callback", "s3cret/+ %")).Next("ready")

		programs, goSDK := repository+"/test/support/providertest/testdata/mcp", filepath.Join(dir, "mcp")
		if out, err := exec.Command("go", "-C", programs, "build", "-buildvcs=false", "-o", goSDK, ".").CombinedOutput(); err != nil {
			t.Fatalf("build the MCP programs: %v\n%s", err, out)
		}
		server := providertest.Start(t, exec.Command(goSDK, "server", issuer, "")).Next("ready") // it verifies tokens itself
		plain, gate := providertest.Start(t, exec.Command(goSDK, "plain", "127.0.0.1:0", "/mcp")).Next("ready"), live.ReserveAddress(t)

		s.replacements = append(s.replacements, "https://sso.acme.example", sso, "127.0.0.1:8081", gate, "http://127.0.0.1:3000", plain)
		const guide = "tokens/2-people-and-mcp.md"
		writeFile(t, work, "corp.secret", "s3cret/+ %\n")
		writeFile(t, work, "upstreams.yaml", s.replace(providertest.ManualBlocks(t, guide, "Connect your SSO", "yaml")[0]))
		followAndCompare := func(step providertest.Step) {
			s.follow(step)
			if got, want := readFile(t, work+"/output"), s.replace(step.Output); got != want {
				t.Errorf("%s printed:\n%s\nbut the guide shows:\n%s", step.Command, got, want)
			}
		}
		for _, step := range providertest.ManualSteps(t, guide, "Connect your SSO") {
			if strings.HasSuffix(step.Command, "--check") {
				followAndCompare(step)
			} else {
				s.follow(step)
			}
		}

		for _, step := range providertest.ManualSteps(t, guide, "Log in") {
			if strings.HasSuffix(step.Command, "/userinfo") {
				followAndCompare(step)
				continue
			}
			s.follow(step)
			if strings.Contains(step.Command, "verification_uri_complete") {
				b := providertest.NewBrowser(t)
				b.Open(strings.TrimSpace(readFile(t, work+"/output")))
				b.Wait("Connect a device")
				b.Click("button")
				logInAtSSO(b, "anna")
				b.Wait("Continue only if")
				b.Click("button[value=yes]")
				b.Wait("Your device is connected")
			}
		}
		findSubject := providertest.ManualSteps(t, guide, "Lock someone out")[0]
		asAnna := strings.NewReplacer("former", "anna", "7f3a9c", "anna")
		followAndCompare(providertest.Step{Command: asAnna.Replace(findSubject.Command), Output: asAnna.Replace(findSubject.Output)})
		s.follow(providertest.ManualSteps(t, guide, "Protect an MCP server")...)
		s.follow(providertest.Step{Command: `cpctl tenant update acme --add 'resources={"uri": "` + server + `"}' --wait`})

		callbacks := make(chan string, 1)
		app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/callback" {
				callbacks <- "http://" + r.Host + r.RequestURI
				fmt.Fprintln(w, "Back at the application")
			}
		}))
		defer app.Close()
		config, _ := json.Marshal(map[string]any{"metadata": map[string]any{
			"client_name": "Agent", "redirect_uris": []string{app.URL + "/callback"}, "token_endpoint_auth_method": "none",
			"grant_types": []string{"authorization_code", "refresh_token"}, "response_types": []string{"code"},
		}})
		// start starts an MCP client, and logs in at the SSO.
		start := func(t *testing.T, server, name string, program ...string) (*providertest.Process, *providertest.Browser) {
			b := providertest.NewBrowser(t)
			client := providertest.Start(t, exec.Command(program[0], append(program[1:], server, string(config))...))
			b.Open(client.Next("open"))
			logInAtSSO(b, name)
			return client, b
		}
		logInAndCall := func(t *testing.T, server string, program ...string) (result string) {
			client, b := start(t, server, "anna", program...)
			b.Wait("This application is unverified")
			b.Wait("Run the tools of the Acme MCP server. It also reveals your email and groups.")
			b.Fits("consent")
			b.Click("button[value=yes]")
			b.Wait("Back at the application")
			fmt.Fprintf(client.Input, "%s\ncall\n", <-callbacks)
			return client.Next("result")
		}
		callBothServers := func(t *testing.T, program ...string) {
			payload(t, strings.Fields(logInAndCall(t, server, program...))[0]).want(http.StatusOK,
				`"sub":"corp|anna"`, `"aud":["`+server+`"]`, `"email":"anna@acme.example"`, `"email_verified":true`, `"groups":["eng","staff"]`)
			if headers := logInAndCall(t, "http://"+gate+"/mcp", program...); !containsAll(headers, []string{"X-Auth-Subject:[corp|anna]", "X-Auth-Email:[anna@acme.example]"}) {
				t.Errorf("the server behind the gate has received %s", headers)
			}
		}

		t.Run("Go SDK", func(t *testing.T) { callBothServers(t, goSDK, "client") })
		t.Run("TypeScript SDK", func(t *testing.T) { callBothServers(t, "node", providertest.InstallNPM(t, programs)+"/client.mjs") })
		t.Run("user in another group", func(t *testing.T) {
			_, b := start(t, server, "bob", goSDK, "client")
			b.Wait(notAllowed)
		})
		t.Run("web applications", func(t *testing.T) { testWebApplications(t, s, issuer, work) }) // last, because it changes the keys
	})
}
