//go:build linux

package main

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// browser is a headless Chromium, to which the test speaks the DevTools protocol through a pipe.
type browser struct {
	t       *testing.T
	in      *os.File
	out     *bufio.Reader
	id      int
	session string
}

// newBrowser skips the test if there is no Chromium.
func newBrowser(t *testing.T) *browser {
	t.Helper()
	var program string
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil && program == "" {
			program = path
		}
	}
	if program == "" {
		t.Skip("there is no Chromium here")
	}

	theirIn, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	out, theirOut, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	c := exec.Command(program, "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-sync", "--remote-debugging-pipe",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--user-data-dir="+t.TempDir(), "about:blank")
	c.ExtraFiles = []*os.File{theirIn, theirOut} // 3 and 4
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	theirIn.Close()
	theirOut.Close()
	hung := time.AfterFunc(time.Minute, func() { c.Process.Kill() })
	b := &browser{t: t, in: in, out: bufio.NewReader(out)}
	t.Cleanup(func() {
		b.session = ""
		b.do("Browser.close", nil)
		c.Wait() // it ends, or was killed
		hung.Stop()
		in.Close()
		out.Close()
	})

	var targets struct {
		Infos []struct{ TargetID, Type string } `json:"targetInfos"`
	}
	b.decode(b.do("Target.getTargets", nil), &targets)
	for _, target := range targets.Infos {
		if target.Type == "page" && b.session == "" {
			var attached struct{ SessionID string }
			b.decode(b.do("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}), &attached)
			b.session = attached.SessionID
		}
	}
	return b
}

// do sends a command and returns its result. Events in between are passed over.
func (b *browser) do(method string, params map[string]any) json.RawMessage {
	b.t.Helper()
	b.id++
	message := map[string]any{"id": b.id, "method": method}
	if params != nil {
		message["params"] = params
	}
	if b.session != "" {
		message["sessionId"] = b.session
	}
	text, err := json.Marshal(message)
	if err == nil {
		_, err = b.in.Write(append(text, 0))
	}
	for err == nil {
		text, err = b.out.ReadBytes(0)
		var answer struct {
			ID     int
			Result json.RawMessage
			Error  json.RawMessage
		}
		if err == nil {
			b.decode(text[:len(text)-1], &answer)
		}
		if answer.ID == b.id {
			if answer.Error != nil {
				b.t.Fatalf("%s: %s", method, answer.Error)
			}
			return answer.Result
		}
	}
	b.t.Fatalf("%s: %v", method, err)
	return nil
}

func (b *browser) decode(text []byte, v any) {
	b.t.Helper()
	if err := json.Unmarshal(text, v); err != nil {
		b.t.Fatalf("%s: %v", text, err)
	}
}

// text returns the title and the text of the page that is there now.
func (b *browser) text() string {
	b.t.Helper()
	var out struct{ Result struct{ Value string } }
	b.decode(b.do("Runtime.evaluate", map[string]any{
		"expression": `document.readyState == "complete" ? document.title + "\n" + document.body.innerText : ""`,
	}), &out)
	return out.Result.Value
}

// wait waits for a page with a text. The browser is killed if it never comes.
func (b *browser) wait(want string) {
	b.t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for ; !strings.Contains(b.text(), want); <-tick.C {
	}
}

// keys types a text, and then Tab or Enter.
func (b *browser) keys(text, last string, code int) {
	b.t.Helper()
	if text != "" {
		b.do("Input.insertText", map[string]any{"text": text})
	}
	down := map[string]any{"type": "keyDown", "key": last, "code": last, "windowsVirtualKeyCode": code}
	if last == "Enter" {
		down["text"] = "\r"
	}
	b.do("Input.dispatchKeyEvent", down)
	b.do("Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": last, "code": last, "windowsVirtualKeyCode": code})
}

func (b *browser) tab()              { b.t.Helper(); b.keys("", "Tab", 9) }
func (b *browser) enter(text string) { b.t.Helper(); b.keys(text, "Enter", 13) }

// fits checks that the page is not wider than a telephone.
func (b *browser) fits(page string) {
	b.t.Helper()
	var out struct{ Result struct{ Value float64 } }
	for _, width := range []int{1440, 360} {
		size := map[string]any{"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false}
		b.do("Emulation.setDeviceMetricsOverride", size)
		b.decode(b.do("Runtime.evaluate", map[string]any{"expression": "document.documentElement.scrollWidth"}), &out)
		if int(out.Result.Value) > width {
			b.t.Errorf("%s is %v pixels wide in %d", page, out.Result.Value, width)
		}
	}
}

func TestAShopperLogsInWithTheKeyboardAlone(t *testing.T) {
	b := newBrowser(t)
	x := start(t)
	b.do("Page.navigate", map[string]any{"url": x.shop})
	b.wait("Choose your company")
	b.fits("shop")
	b.tab()
	b.enter("") // Acme
	b.wait("Your name")
	b.fits("login")
	b.enter(name) // the field has the focus
	b.wait("Allow access?")
	b.fits("consent")
	b.tab()
	b.enter("")
	b.wait("Hello, " + name)
	b.fits("account")

	x.cpctl("client", "update", "shop", "--enabled=false")
	b.do("Page.navigate", map[string]any{"url": x.shop + "/login?at=acme"})
	b.wait("You cannot log in")
	b.fits("refused")
}
