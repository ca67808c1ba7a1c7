//go:build integration && linux

package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/cpctl/cpctl/pkg/provider/node"
	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/providertest"
)

// TestMain lets tests start their own binary as cpctl or as the example.
func TestMain(m *testing.M) {
	node.Main()
	if filepath.Base(os.Args[0]) == "example" {
		main()
		return
	}
	live.Main(m)
}

// example is the running demo, with the values that it printed.
type example struct {
	t      *testing.T
	tenant string   // the tenant at which the user logs in
	shop   string   // URL of the shop application
	dir    string   // the node's data directory
	env    []string // environment that the demo prints for a second terminal
}

func start(t *testing.T) *example {
	t.Helper()
	out, in := io.Pipe()
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- run(ctx, in)
		in.Close()
	}()
	x := &example{t: t, tenant: "acme"}
	lines := bufio.NewScanner(out)
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "Press Ctrl-C") {
		line := strings.TrimSpace(lines.Text())
		if strings.HasPrefix(line, "http://127.0.0.1:") {
			x.shop = line
		}
		if settings, ok := strings.CutPrefix(line, "export PATH="); ok {
			x.env = strings.Fields(settings)[1:]
			x.dir, _, _ = strings.Cut(settings, ":")
		}
	}
	go io.Copy(io.Discard, out)
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Errorf("the example ends with %v", err)
		}
		if _, err := os.Stat(x.dir); !os.IsNotExist(err) {
			t.Errorf("%s is still there: %v", x.dir, err)
		}
	})
	if x.shop == "" || x.dir == "" {
		t.Fatal("the example does not say what to do")
	}
	return x
}

// cpctl runs a command with the environment that the demo printed.
func (x *example) cpctl(args ...string) {
	x.t.Helper()
	c := exec.Command(filepath.Join(x.dir, "cpctl"), args...)
	c.Env = append(os.Environ(), x.env...)
	if out, err := c.CombinedOutput(); err != nil {
		x.t.Fatalf("cpctl %v: %v\n%s", args, err, out)
	}
}

// page is what a browser shows.
type page struct {
	status  int
	address string
	text    string
}

func read(t *testing.T, res *http.Response, err error) page {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return page{res.StatusCode, res.Request.URL.String(), string(text)}
}

const name = `Kim <b>&"`

// login goes through the login pages until one fails, and returns the last page.
func (x *example) login(answer string) page {
	x.t.Helper()
	jar, err := cookiejar.New(nil)
	if err != nil {
		x.t.Fatal(err)
	}
	browser := &http.Client{Jar: jar}
	get := func(address string) page {
		res, err := browser.Get(address)
		return read(x.t, res, err)
	}
	post := func(at page, form url.Values) page {
		res, err := browser.PostForm(at.address, form)
		return read(x.t, res, err)
	}
	p := get(x.shop + "/login?at=" + x.tenant)
	if p.status != http.StatusOK {
		return p
	}
	if !strings.Contains(p.text, "no password is needed") {
		x.t.Errorf("the login page does not say that there are no passwords: %s", p.text)
	}
	return post(post(p, url.Values{"name": {name}}), url.Values{"answer": {answer}})
}

func TestDemoLogsAUserIn(t *testing.T) {
	x := start(t)
	p := x.login("yes")
	key := regexp.MustCompile(`<code id="key">[\w-]{20,}</code>`)
	if !strings.Contains(p.text, "Hello, Kim &lt;b&gt;&amp;&#34;") || !key.MatchString(p.text) {
		t.Errorf("after the login: %+v", p)
	}
	if p := x.login("no"); !strings.Contains(p.text, "access_denied") {
		t.Errorf("after a refusal: %+v", p)
	}

	x.cpctl("client", "disable", "shop")
	if p := x.login("yes"); p.status != http.StatusForbidden || !strings.Contains(p.text, "Login is not enabled for this application") {
		t.Errorf("with a disabled client: %+v", p)
	}
	x.cpctl("client", "update", "shop", "--enabled=true")

	lock, err := os.ReadFile(filepath.Join(x.dir, "n", "lock"))
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(lock)))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if p := x.login("yes"); !strings.Contains(p.text, "Hello") {
		t.Errorf("without the node: %+v", p)
	}
}

func TestDemoWorksWithTheKeyboardAlone(t *testing.T) {
	b := providertest.NewBrowser(t)
	x := start(t)
	b.Open(x.shop)
	b.Wait("Choose your company")
	b.Fits("shop")
	b.Tab()
	b.Enter("") // select the tenant Acme
	b.Wait("Your name")
	b.Fits("login")
	b.Enter(name) // the field has the focus
	b.Wait("Allow access?")
	b.Fits("consent")
	b.Tab()
	b.Enter("")
	b.Wait("Hello, " + name)
	b.Fits("account")

	x.cpctl("client", "disable", "shop")
	b.Open(x.shop + "/login?at=acme")
	b.Wait("You cannot log in")
	b.Fits("refused")
}
