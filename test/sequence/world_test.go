//go:build integration

package sequence

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

var (
	tenantNames = []string{"acme", "shop"}
	clientNames = []string{"web", "batch"}
)

// selfRegistered is the client index that selects the tenant's newest self-registered client.
const selfRegistered = -1

// The exit codes that rules refer to.
const (
	exitInternal  = 1
	exitNotFound  = 3
	exitConflict  = 5
	exitRefused   = 8
	exitDifferent = 20
)

// A world runs one sequence. It holds the model, and a transcript of the commands.
type world struct {
	*cluster
	model
	transcript

	id  int
	dir string // directory for the sequence's files; $D in commands

	// tenant and client are the objects that the current step acts on. client may be a shell
	// variable.
	tenant, client string
	node           int
	move           move

	// before and now are the states around the last write.
	before, now *state
	source      source // of the last write
	unchecked   bool   // the rules have not been checked since the last write

	moves     []move
	violation *violation
}

func (c *cluster) newWorld() *world {
	if c.writes >= writesPerCluster {
		c.restart()
	}
	c.worlds++
	w := &world{cluster: c, model: newModel(), id: c.worlds, dir: filepath.Join(c.Dir, fmt.Sprint("w", c.worlds))}
	c.must(os.Mkdir(w.dir, 0o700))
	c.mustRun("restore", c.emptyArchive(), "--yes", "--require-authentic=false") // a sequence may have replaced its key

	w.values = map[string]string{"D": w.dir, "KEYFILE": filepath.Join(c.Nodes[0].Dir, "cluster.key")}
	for i := range c.Nodes {
		w.values[fmt.Sprint("ADDR", i+1)] = c.addresses[i]
		w.values[fmt.Sprint("PUBLIC", i+1)] = c.public[i]
	}
	w.now = &state{}
	return w
}

// close resets what restoring an empty archive does not: the key import policy and the
// sequence's files.
func (w *world) close() {
	if w.importsAllowed {
		w.mustRun("cluster", "policy", "--key-import", "admins")
	}
	w.must(os.RemoveAll(w.dir))
}

// play runs a move and checks the rules. It reports whether the step succeeded.
func (w *world) play(m move) (succeeded bool) {
	defer w.catchViolation()

	w.moves = append(w.moves, m)
	w.move, w.node = m, m.node
	w.tenant = fmt.Sprint(tenantNames[m.tenant], w.id)
	w.client = clientNames[max(m.client, 0)]
	if r := w.newestRegistration(); m.client == selfRegistered && r != nil {
		w.client = r.id
	}
	succeeded = m.step.run(w)
	w.check()
	return succeeded
}

// catchViolation records the violation that ended a step. It must be deferred.
func (w *world) catchViolation() {
	switch v := recover().(type) {
	case nil:
	case *violation:
		w.violation = v
	default:
		panic(v)
	}
}

// pick chooses one of the options, using the random choices that were drawn for the current
// step.
func pick[T any](w *world, options ...T) T {
	option := options[w.move.choices%len(options)]
	w.move.choices /= len(options)
	return option
}

// pickRecent chooses an element of a list, counting from its end. The choice stays the same
// when shrinking removes older elements.
func pickRecent[T any](w *world, list []T) T {
	back := pick(w, 0, 0, 0, 1, 1, 1, 2, 2, 3, 4)
	return list[max(len(list)-1-back, 0)]
}

// write runs a command that may change the state, as an administrator.
func (w *world) write(format string, args ...any) result {
	return w.writeAs(nil, format, args...)
}

// writeAs is write for a user who has logged in, or for an administrator if u is nil.
func (w *world) writeAs(u *user, format string, args ...any) result {
	return w.mutate(func() result { return w.readAs(u, format, args...) })
}

// read runs a command that does not change the state, as an administrator.
func (w *world) read(format string, args ...any) result {
	return w.readAs(nil, format, args...)
}

// readAs is read for a user who has logged in, or for an administrator if u is nil. The command
// is split at spaces, may use variables, and may end with "< FILE".
func (w *world) readAs(u *user, format string, args ...any) result {
	line, input, redirected := strings.Cut(fmt.Sprintf(format, args...), " < ")
	words := strings.Fields(line)

	name, target := w.Nodes[w.node].Name, []string{"--data-dir", w.Nodes[w.node].Dir}
	switch {
	case u != nil:
		name, target = "cpctl", nil
		words = append(words, "--config", u.config)
	case slices.Contains(words, "--data-dir"):
		name, target = "cpctl", nil
	}
	text, stdin := name+" "+quote(words...), ""
	if redirected {
		text, stdin = text+" < "+input, w.readFile(input)
	}

	for i := range words {
		words[i] = w.expand(words[i])
	}
	r := w.run(stdin, slices.Insert(words, 1, target...)...)
	w.record(text, r)
	if r.code == exitInternal {
		w.violate(noInternalError, "%s", r)
	}
	return r
}

// api sends a request to the HTTP API at the socket of the current node.
func (w *world) api(method, path, body string, headers ...string) result {
	name := w.Nodes[w.node].Name
	return w.request("curl -s --unix-socket $D/"+name+"/cpctl.sock", method, "http://"+name+path, body, headers)
}

// web sends a request to the public port of the current node. It acts as a proxy that forwards
// a different caller address for each sequence, so that each has its own rate limit.
func (w *world) web(method, path, body string, headers ...string) result {
	headers = append(headers, fmt.Sprintf("X-Forwarded-For: 192.0.2.%d", 1+w.id%250))
	return w.request("curl -s", method, fmt.Sprintf("http://$PUBLIC%d%s", w.node+1, path), body, headers)
}

func (w *world) request(curl, method, url, body string, headers []string) result {
	words := []string{"-X", method, url}
	for i, header := range headers {
		words = append(words, "-H", header)
		headers[i] = w.expand(header)
	}
	if body != "" {
		words = append(words, "-d", body)
	}
	r := w.send(method, w.expand(url), w.expand(body), headers)
	w.record(curl+" "+quote(words...), r)
	if r.code == http.StatusInternalServerError {
		w.violate(noInternalError, "%s", r)
	}
	return r
}

// mutate runs an action that may change the state, and observes the state afterwards. The
// rules are checked later, so that the step can update the model first.
func (w *world) mutate(action func() result) result {
	w.check()
	started := time.Now()
	w.source = source{}
	r := action()
	w.writes++
	w.before, w.now, w.unchecked = w.now, w.observe(), true
	w.noteWrite(started)
	return r
}

// newFile returns an unused file name such as $D/secret3.
func (w *world) newFile(prefix string) string { return "$D/" + w.unique(prefix) }

// writeFile creates a file. Its content may use variables.
func (w *world) writeFile(prefix, suffix, content string) (path string) {
	path = w.newFile(prefix) + suffix
	w.must(os.WriteFile(w.expand(path), []byte(w.expand(content)), 0o600))
	w.record(fmt.Sprintf("printf %s > %s", quote(strings.ReplaceAll(content, "\n", `\n`)), path), result{})
	return path
}

func (w *world) readFile(path string) string {
	b, err := os.ReadFile(w.expand(path))
	w.must(err)
	return strings.TrimSpace(string(b))
}

// decode parses the JSON output of a successful command.
func decode[T any](w *world, r result) (v T) {
	if err := json.Unmarshal([]byte(r.stdout), &v); err != nil {
		w.t.Fatalf("%v in %s\n%s", err, r, w.script())
	}
	return v
}
