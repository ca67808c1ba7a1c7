package providertest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Browser is a headless Chromium that a test controls with the DevTools protocol.
type Browser struct {
	t       *testing.T
	in      *os.File
	out     *bufio.Reader
	id      int
	session string
}

// NewBrowser starts a browser that can reach only 127.0.0.1 and 127.0.0.2. It skips the test if Chromium is not installed.
func NewBrowser(t *testing.T) *Browser {
	t.Helper()
	var program string
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil && program == "" {
			program = path
		}
	}
	if program == "" {
		t.Skip("Chromium is not installed")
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
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 127.0.0.2", "--user-data-dir="+t.TempDir(), "about:blank")
	c.ExtraFiles = []*os.File{theirIn, theirOut} // 3 and 4
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	theirIn.Close()
	theirOut.Close()
	hung := time.AfterFunc(5*time.Minute, func() { c.Process.Kill() })
	b := &Browser{t: t, in: in, out: bufio.NewReader(out)}
	t.Cleanup(func() {
		if alive := hung.Reset(time.Minute); alive { // a long test can outlast a browser that it no longer uses
			b.session = ""
			b.do("Browser.close", nil)
		}
		c.Wait() // it has exited or was killed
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
			b.SwitchTo(target.TargetID)
		}
	}
	return b
}

// OpenTabs opens a tab for each URL without waiting for the pages, and returns the IDs of the tabs.
func (b *Browser) OpenTabs(addresses ...string) (tabs []string) {
	b.t.Helper()
	for _, address := range addresses {
		var created struct{ TargetID string }
		b.decode(b.do("Target.createTarget", map[string]any{"url": address, "background": true}), &created)
		tabs = append(tabs, created.TargetID)
	}
	return tabs
}

// SwitchTo sends the following commands to a tab.
func (b *Browser) SwitchTo(tab string) {
	b.t.Helper()
	var attached struct{ SessionID string }
	b.session = ""
	b.decode(b.do("Target.attachToTarget", map[string]any{"targetId": tab, "flatten": true}), &attached)
	b.session = attached.SessionID
}

// ClearCookies deletes all cookies.
func (b *Browser) ClearCookies() { b.t.Helper(); b.do("Network.clearBrowserCookies", nil) }

// BackTo goes back in the history to the last URL with the given prefix.
func (b *Browser) BackTo(prefix string) {
	b.t.Helper()
	var history struct {
		CurrentIndex int
		Entries      []struct {
			ID  int
			URL string
		}
	}
	b.decode(b.do("Page.getNavigationHistory", nil), &history)
	for _, entry := range slices.Backward(history.Entries[:history.CurrentIndex]) {
		if strings.HasPrefix(entry.URL, prefix) {
			b.do("Page.navigateToHistoryEntry", map[string]any{"entryId": entry.ID})
			return
		}
	}
	b.t.Fatalf("the history has no URL that starts with %s", prefix)
}

// Is reports whether a JavaScript expression is true.
func (b *Browser) Is(expression string) bool {
	b.t.Helper()
	var out struct{ Result struct{ Value any } }
	b.decode(b.do("Runtime.evaluate", map[string]any{"expression": expression}), &out)
	return out.Result.Value == true
}

// Aim returns a function that clicks an element with the mouse. Unlike Click, that also works while the
// browser waits for the next page. The element must be entirely visible without scrolling.
func (b *Browser) Aim(selector string) (click func()) {
	b.t.Helper()
	var out struct{ Result struct{ Value []float64 } }
	b.decode(b.do("Runtime.evaluate", map[string]any{"returnByValue": true, "expression": `(box => box.top >= 0 && box.bottom + scrollY <= innerHeight ?
		[box.x + box.width/2, box.y + box.height/2] : [])(document.querySelector(` + strconv.Quote(selector) + `).getBoundingClientRect())`}), &out)
	at := out.Result.Value
	if len(at) != 2 {
		b.t.Fatalf("%s is not visible on this page:\n%s", selector, b.text())
	}
	return func() {
		for _, event := range []string{"mousePressed", "mouseReleased"} {
			b.do("Input.dispatchMouseEvent", map[string]any{"type": event, "x": at[0], "y": at[1], "button": "left", "clickCount": 1})
		}
	}
}

// do is like send, but fails the test on an error.
func (b *Browser) do(method string, params map[string]any) json.RawMessage {
	b.t.Helper()
	result, err := b.send(method, params)
	if err != nil {
		b.t.Fatal(err)
	}
	return result
}

// send sends a command and returns its result. It skips events.
func (b *Browser) send(method string, params map[string]any) (json.RawMessage, error) {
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
				return nil, fmt.Errorf("%s: %s", method, string(answer.Error))
			}
			return answer.Result, nil
		}
	}
	return nil, fmt.Errorf("%s: %w", method, err)
}

func (b *Browser) decode(text []byte, v any) {
	b.t.Helper()
	if err := json.Unmarshal(text, v); err != nil {
		b.t.Fatalf("decode %s: %v", text, err)
	}
}

// isReady is true once a page has loaded and, if it has such a control, moved the focus to it.
const isReady = `document.readyState == "complete" && (!document.querySelector("[autofocus]") || document.activeElement != document.body)`

// text returns the title and the text of the current page, or "" while a page is loading.
func (b *Browser) text() string {
	b.t.Helper()
	result, err := b.send("Runtime.evaluate", map[string]any{
		"expression": isReady + ` ? document.title + "\n" + document.body.innerText : ""`,
	})
	if err != nil {
		if strings.Contains(err.Error(), "Inspected target navigated") { // this error has no code of its own
			return ""
		}
		b.t.Fatal(err)
	}
	var out struct{ Result struct{ Value string } }
	b.decode(result, &out)
	return out.Result.Value
}

// Open navigates to a URL.
func (b *Browser) Open(address string) {
	b.t.Helper()
	b.do("Page.navigate", map[string]any{"url": address})
}

// Wait waits for a page that contains a text.
func (b *Browser) Wait(want string) {
	b.t.Helper()
	var text string
	for deadline := time.Now().Add(time.Minute); !strings.Contains(text, want); text = b.text() {
		if time.Now().After(deadline) {
			b.t.Fatalf("want a page with %q, got:\n%s", want, text)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Type types a text into the control that has the focus.
func (b *Browser) Type(text string) {
	b.t.Helper()
	b.do("Input.insertText", map[string]any{"text": text})
}

// Click clicks the element that a CSS selector finds.
func (b *Browser) Click(selector string) {
	b.t.Helper()
	b.do("Runtime.evaluate", map[string]any{"expression": "document.querySelector(" + strconv.Quote(selector) + ").click()"})
}

// keys types a text, and then Tab or Enter.
func (b *Browser) keys(text, last string, code int) {
	b.t.Helper()
	if text != "" {
		b.Type(text)
	}
	down := map[string]any{"type": "keyDown", "key": last, "code": last, "windowsVirtualKeyCode": code}
	if last == "Enter" {
		down["text"] = "\r"
	}
	b.do("Input.dispatchKeyEvent", down)
	b.do("Input.dispatchKeyEvent", map[string]any{"type": "keyUp", "key": last, "code": last, "windowsVirtualKeyCode": code})
}

// Tab moves the focus to the next control.
func (b *Browser) Tab() { b.t.Helper(); b.keys("", "Tab", 9) }

// Enter types a text and presses Enter.
func (b *Browser) Enter(text string) { b.t.Helper(); b.keys(text, "Enter", 13) }

// Fits checks that the page needs no horizontal scrolling, on a desktop and on a phone, and keeps the size of the
// phone. If CPCTL_TEST_SCREENSHOTS names a directory, it saves both screens there.
func (b *Browser) Fits(page string) {
	b.t.Helper()
	var out struct{ Result struct{ Value float64 } }
	for _, screen := range [][2]int{{1440, 800}, {360, 560}} {
		width := screen[0]
		size := map[string]any{"width": width, "height": screen[1], "deviceScaleFactor": 1, "mobile": false}
		b.do("Emulation.setDeviceMetricsOverride", size)
		b.decode(b.do("Runtime.evaluate", map[string]any{"expression": "document.documentElement.scrollWidth"}), &out)
		if int(out.Result.Value) > width {
			b.t.Errorf("%s is %v pixels wide in %d", page, out.Result.Value, width)
		}
		if dir := os.Getenv("CPCTL_TEST_SCREENSHOTS"); dir != "" {
			var png struct{ Data []byte }
			b.decode(b.do("Page.captureScreenshot", nil), &png)
			if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d.png", page, width)), png.Data, 0o600); err != nil {
				b.t.Error(err)
			}
		}
	}
}
