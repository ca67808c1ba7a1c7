//go:build integration

package sequence

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/live"
	"github.com/cpctl/cpctl/test/support/long"
	"github.com/cpctl/cpctl/test/support/loopback"
)

// prelude starts a cluster like that of the test.
const prelude = `umask 077; D=$(mktemp -d); KEYFILE=$D/n1/cluster.key; H=${H:-127.0.0.1}
ADDR1=$H:7701 ADDR2=$H:7702 PUBLIC1=$H:7791 PUBLIC2=$H:7792
n1() { cpctl --data-dir $D/n1 "$@"; }; n2() { cpctl --data-dir $D/n2 "$@"; }
cpctl node --data-dir $D/n1 --name n1 --listen $ADDR1 --public $PUBLIC1 &>$D/n1.log & NODES=$!
n1 cluster health --wait
cpctl node --data-dir $D/n2 --name n2 --listen $ADDR2 --public $PUBLIC2 --join unix:$D/n1/cpctl.sock &>$D/n2.log & NODES+=" $!"
n2 cluster health --wait
`

// A transcript records the commands of a sequence as lines of a shell script.
type transcript struct {
	lines    []line
	values   map[string]string // values of the shell variables
	counters map[string]int    // counters that generate unique names
}

type line struct {
	text    string
	defines string // the variable that this line sets; the line is printed only if a later one uses it
	code    int    // exit code or HTTP status
}

func (t *transcript) record(text string, r result) {
	t.lines = append(t.lines, line{text: text, code: r.code})
}

// unique returns the prefix with the next unused number.
func (t *transcript) unique(prefix string) string {
	if t.counters == nil {
		t.counters = map[string]int{}
	}
	t.counters[prefix]++
	return fmt.Sprint(prefix, t.counters[prefix])
}

// bind returns a shell variable, such as $KID2, for a value that differs between runs. The
// script sets it to the output of the given command.
func (t *transcript) bind(prefix, value, format string, args ...any) string {
	name := t.unique(prefix)
	t.values[name] = value
	t.lines = append(t.lines, line{text: name + "=$(" + fmt.Sprintf(format, args...) + ")", defines: name})
	return "$" + name
}

// capture makes the script keep the output of the last command, and returns the file.
func (t *transcript) capture(prefix string) (path string) {
	path = "$D/" + t.unique(prefix)
	for i := len(t.lines) - 1; ; i-- {
		if t.lines[i].defines == "" {
			t.lines[i].text += " > " + path
			return path
		}
	}
}

// expand replaces the variables in a text with their values.
func (t *transcript) expand(text string) string {
	return variable.ReplaceAllStringFunc(text, func(name string) string { return t.values[name[1:]] })
}

// script returns the transcript as a bash script. It needs cpctl, curl, jq and openssl.
func (t *transcript) script() string {
	var lines, used []string
	for _, l := range slices.Backward(t.lines) {
		if l.defines != "" && !slices.Contains(used, "$"+l.defines) {
			continue
		}
		used = append(used, variable.FindAllString(l.text, -1)...)
		if l.code != 0 {
			l.text += fmt.Sprintf("  # %d", l.code)
		}
		lines = append(lines, l.text)
	}
	slices.Reverse(lines)
	return prelude + "\n" + strings.Join(lines, "\n") + "\n\nkill $NODES\n"
}

var (
	variable  = regexp.MustCompile(`\$[A-Z]+\d*`)
	plainWord = regexp.MustCompile(`^[\w$/.:=,@-]+$`)
)

// quote joins words for the shell. Variables in them are still expanded.
func quote(words ...string) string {
	quoted := slices.Clone(words)
	for i, word := range words {
		if !plainWord.MatchString(word) {
			quoted[i] = strings.TrimSuffix("'"+variable.ReplaceAllString(word, `'"$0"'`)+"'", "''")
		}
	}
	return strings.Join(quoted, " ")
}

// TestPrintedScriptReproducesTheCommandSequence runs every kind of step, and then the printed script. Each command
// of the script must exit as it did in the test.
func TestPrintedScriptReproducesTheCommandSequence(t *testing.T) {
	long.Test(t)
	for _, tool := range []string{"bash", "curl", "jq", "openssl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("needs %s in PATH", tool)
		}
	}

	var moves []move
	for _, s := range slices.Compact(mixed.urn()) {
		moves = append(moves, move{step: s})
	}
	c := newCluster(t)
	w := c.replay(moves)
	if w.violation != nil {
		t.Fatal(w.report())
	}

	script := "trap 'echo \"exit $? in line $LINENO\" >&3' ERR; exec 3>&1 >/dev/null\n" + w.script() + "wait\n"
	var want strings.Builder
	for i, text := range strings.Split(script, "\n") {
		if _, code, failed := strings.Cut(text, "  # "); failed && !strings.HasPrefix(text, "curl") {
			fmt.Fprintf(&want, "exit %s in line %d\n", code, i+1)
		}
	}

	c.must(os.Symlink(live.Self(), filepath.Join(c.Dir, "cpctl")))
	host := loopback.Host() // the script has fixed ports
	var stderr strings.Builder
	bash := exec.Command("bash", "-c", script)
	bash.Env, bash.Stderr = live.Environ(c.Dir, "PATH="+c.Dir+":"+os.Getenv("PATH"), "H="+host), &stderr
	if got, err := bash.Output(); err != nil || string(got) != want.String() {
		t.Errorf("err = %v\ngot:\n%swant:\n%s\n%s\n%s", err, got, &want, script, &stderr)
	}
}
