//go:build linux

package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/poll"
	"github.com/cpctl/cpctl/test/support/loopback"
	"github.com/cpctl/cpctl/test/support/tempdir"
)

// addressesVariable has pairs of a printed address and the one that the test uses instead.
const addressesVariable = "TEST_ADDRESSES"

// The test binary acts as the example or as cpctl, depending on its name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "embedded" {
		live.Main(m)
		return
	}
	addresses := strings.NewReplacer(strings.Fields(os.Getenv(addressesVariable))...)
	for _, value := range []*string{listen, address} {
		*value = addresses.Replace(*value)
	}
	main()
}

// publicURL stays as printed, because an issuer cannot use http with other loopback addresses.
const publicURL = "http://127.0.0.1:8080"

// httpAddresses are those of the replicas in the comment.
var httpAddresses = map[string]string{"a": "127.0.0.1:8080", "b": "127.0.0.1:8081", "c": "127.0.0.1:8082"}

// terminal runs commands as they are printed, except for their addresses.
type terminal struct {
	t         *testing.T
	dir       string
	env       []string
	addresses *strings.Replacer
	replicas  map[string]*exec.Cmd
}

func newTerminal(t *testing.T) *terminal {
	for _, program := range []string{"curl", "jq"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed", program)
		}
	}
	t.Parallel()
	dir := tempdir.Short(t)
	if err := errors.Join(os.Symlink(live.Self(), dir+"/cpctl"), os.Symlink(live.Self(), dir+"/embedded")); err != nil {
		t.Fatal(err)
	}

	pairs := []string{publicURL, publicURL}
	host := loopback.Host() // no other test takes its ports
	for _, port := range []string{"7700", "7701", "7702", "8080", "8081", "8082"} {
		free, err := net.Listen("tcp", host+":0")
		if err != nil {
			t.Fatal(err)
		}
		defer free.Close()
		pairs = append(pairs, "127.0.0.1:"+port, free.Addr().String())
	}
	env := live.Environ(dir, "PATH="+dir+":"+os.Getenv("PATH"), "CPCTL_TIMEOUT=1m", addressesVariable+"="+strings.Join(pairs, " "))
	x := &terminal{t, dir, env, strings.NewReplacer(pairs...), map[string]*exec.Cmd{}}
	x.run(`echo 'connect-to "::127.0.0.1:8080"' >.curlrc`) // directs curl to replica a
	return x
}

func (x *terminal) command(script string) *exec.Cmd {
	c := exec.Command("sh", "-ec", x.addresses.Replace(script))
	c.Dir, c.Env, c.Stderr = x.dir, x.env, x.t.Output()
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return c
}

func (x *terminal) run(script string) string {
	x.t.Helper()
	out, err := x.command(script).Output()
	if err != nil {
		x.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// start starts a replica, whose name is the command's third word.
func (x *terminal) start(command string) {
	replica, c := strings.Fields(command)[2], x.command("exec "+command)
	if err := c.Start(); err != nil {
		x.t.Fatal(err)
	}
	x.replicas[replica] = c
	x.t.Cleanup(func() { x.kill(replica) })
}

func (x *terminal) kill(replica string) {
	if c := x.replicas[replica]; c != nil {
		c.Process.Kill()
		c.Wait()
		delete(x.replicas, replica)
	}
}

// printed returns the first group of each match of pattern in a file, whose continued lines it joins.
func (x *terminal) printed(file, pattern string) (found []string) {
	text, err := os.ReadFile(file)
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(strings.ReplaceAll(string(text), "\\\n//", ""), -1) {
		found = append(found, match[1])
	}
	if len(found) == 0 {
		x.t.Fatalf("%s has no %s: %v", file, pattern, err)
	}
	return found
}

// followComment runs the comment's commands that match pattern, and returns the output of the last.
func (x *terminal) followComment(pattern string) (out string) {
	for _, line := range x.printed("main.go", `(?m)^//\t(`+pattern+`)$`) {
		if command, background := strings.CutSuffix(line, " &"); background {
			x.start(command)
		} else {
			out = x.run(line)
		}
	}
	return out
}

// send sends a request to a replica, as a load balancer would. Any status but 200 is an error.
func (x *terminal) send(replica, path, authorization, form string) ([]byte, error) {
	r, _ := http.NewRequest("POST", "http://"+x.addresses.Replace(httpAddresses[replica])+path, strings.NewReader(form))
	r.Host, r.Close = httpAddresses["a"], true
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Authorization", authorization)
	response, err := (&http.Client{Timeout: live.Patience}).Do(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode == http.StatusUnauthorized {
		return nil, fmt.Errorf("%s at %s: %w: %s", path, replica, errUnauthorized, body)
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s at %s: %s: %s", path, replica, response.Status, body)
	}
	return body, err
}

var errUnauthorized = errors.New("unauthorized")

// useAPI gets a token from one replica, and calls the API of another.
func (x *terminal) useAPI(from, at, secret string) (token string, err error) {
	basic := "Basic " + base64.StdEncoding.EncodeToString([]byte("batch:"+secret))
	body, err := x.send(from, "/acme/oauth/token", basic, "grant_type=client_credentials")
	if err != nil {
		return "", err
	}
	var response struct {
		Token string `json:"access_token"`
	}
	if err := json.Unmarshal(body, &response); err != nil {
		return "", err
	}
	_, err = x.send(at, "/api", "Bearer "+response.Token, "")
	return response.Token, err
}

// awaitTokens waits until every running replica accepts a secret, and returns a token.
func (x *terminal) awaitTokens(secret string) (token string) {
	x.t.Helper()
	for replica := range x.replicas {
		err := poll.Retry(live.Patience, func() (err error) {
			token, err = x.useAPI(replica, replica, secret)
			return err
		})
		if err != nil {
			x.t.Fatal(err)
		}
	}
	return token
}

// keepUsingAPI calls useAPI until stop is called, and fails the test at the first error.
func (x *terminal) keepUsingAPI(from, at, secret string) (stop func()) {
	ctx, cancel := context.WithCancel(x.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for range time.Tick(20 * time.Millisecond) {
			isLast := ctx.Err() != nil
			if _, err := x.useAPI(from, at, secret); err != nil {
				x.t.Error(err)
				return
			}
			if isLast {
				return
			}
		}
	})
	return func() { cancel(); running.Wait() }
}

func TestReplicasIssueTokensThroughAFailover(t *testing.T) {
	x := newTerminal(t)
	if got := x.followComment(".*"); got != "hello, batch" {
		t.Fatalf("the last command printed %q, want a greeting", got)
	}
	oldSecret := x.run("cat batch.secret")
	oldToken := x.awaitTokens(oldSecret)
	oldID := x.run("cpctl --data-dir a client get batch -t acme -o json | jq -er '.secrets[0].id'")
	secret := x.run("cpctl --data-dir a client secret rotate batch -t acme --secret-out new.secret >&2; cat new.secret")
	x.awaitTokens(secret)

	var leader string
	poll.Until(t, live.Patience, "the cluster can lose its leader", func() bool {
		var status cluster.Status
		out, _ := x.command("cpctl --data-dir a cluster status -o json").Output()
		err := json.Unmarshal(out, &status)
		leader = status.Leader
		return err == nil && status.CanLose == 1 && x.replicas[leader] != nil
	})
	survivors := slices.DeleteFunc([]string{"a", "b", "c"}, func(replica string) bool { return replica == leader })
	defer x.keepUsingAPI(survivors[0], survivors[1], secret)()
	defer x.keepUsingAPI(survivors[1], survivors[0], secret)()

	x.kill(leader)
	cpctl := "cpctl --data-dir " + survivors[0]
	x.run(cpctl + " key rotate -t acme --emergency --reason test")
	x.run(cpctl + " client secret revoke batch " + oldID + " -t acme --yes")
	oldHeader, _, _ := strings.Cut(oldToken, ".")
	for _, replica := range survivors {
		poll.Until(t, live.Patience, "the old secret and its token are refused", func() bool {
			token, issuing := x.useAPI(replica, replica, oldSecret)
			_, calling := x.send(replica, "/api", "Bearer "+oldToken, "")
			return token == "" && errors.Is(issuing, errUnauthorized) && errors.Is(calling, errUnauthorized)
		})
		if token, err := x.useAPI(replica, replica, secret); err != nil || strings.HasPrefix(token, oldHeader) {
			t.Errorf("replica %s issued %q, %v, want a token from the new key", replica, token, err)
		}
	}

	x.run("rm b.token c.token") // a restart needs none
	x.followComment("embedded -name " + leader + " .*")
	x.awaitTokens(secret)
}

func TestRestoreAsTheManualShows(t *testing.T) {
	x := newTerminal(t)
	block := func(start string) string {
		return x.printed("../../docs/reference/go.md", "(?s)```sh\n("+start+".*?)```")[0]
	}
	x.followComment(".*")
	secret := x.run("cat batch.secret")
	token := x.awaitTokens(secret)
	x.run(block("cpctl --data-dir a snapshot save"))
	for replica := range x.replicas {
		x.kill(replica)
	}

	restore := block("cpctl restore")
	if x.command(restore).Run() == nil {
		t.Fatal("the restore replaced an existing directory")
	}
	x.run("rm -r a b c b.token c.token; mv backup.tgz intact.tgz; head -c 1000 intact.tgz >backup.tgz")
	if x.command(restore).Run() == nil {
		t.Fatal("the restore accepted a truncated archive")
	}
	x.run("mv intact.tgz backup.tgz\n" + restore)

	x.followComment("embedded .*|.* token create .*")
	x.awaitTokens(secret)
	if _, err := x.send("c", "/api", "Bearer "+token, ""); err != nil {
		t.Errorf("a token from before the backup: %v", err)
	}
}

func TestShortSecretIsRefused(t *testing.T) {
	x := newTerminal(t)
	if got := x.run(": >secret; ! timeout 60 embedded 2>&1"); !strings.Contains(got, "at least 32 random bytes") {
		t.Errorf("got %q, want a refusal", got)
	}
}
