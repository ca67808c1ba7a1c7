//go:build integration

package team

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

const exitRefused = 8

// A refusal is the error that a command prints with -o json.
type refusal struct {
	Message, Hint string
	Fields        []struct {
		Object  object
		Message string
	}
}

func (r refusal) String() string { return fmt.Sprint(r.Message, " ", r.Fields) }

// check counts a check, and ends the test if it has failed.
func (t *team) check(name string, holds bool, detail any) {
	t.Helper()
	t.counts[name]++
	if !holds {
		t.Fatalf("step %d violates %q: %v\n\n%s", t.step, name, detail, strings.Join(t.transcript, "\n"))
	}
}

func (t *team) note(format string, args ...any) {
	line := fmt.Sprintf("%3d  ", t.step) + fmt.Sprintf(format, args...)
	t.transcript = append(t.transcript, strings.ReplaceAll(line, t.cluster.Dir+"/", ""))
}

// attempt runs a command that may change the state, and makes the checks that hold for all commands.
func (t *team) attempt(args []string, accepted ...object) result {
	args = slices.Clone(args)
	for _, o := range accepted {
		args = append(args, "--accept", string(o))
	}
	old := t.now
	r := t.run(append(args, "-o", "json")...)
	t.now = t.observe()
	t.note("cpctl %s  # exit %d", strings.Join(args, " "), r.code)

	if r.code != 0 {
		t.note("    %v", t.refusalIn(r))
		t.check("a refusal changes nothing", t.now.revision == old.revision, old.facts.changedIn(t.now.facts).list())
	}
	for f := range t.now.facts.minus(old.facts) {
		if f.field.isSecret() && len(t.model.revoked) > 0 {
			t.check("a revoked secret stays revoked", !t.model.revoked[f.value], f)
		}
	}
	return r
}

// refusalIn returns the error that a command has printed.
func (t *team) refusalIn(r result) refusal {
	var printed struct{ Error refusal }
	_, text, _ := strings.Cut("\n"+r.stderr, "\n{")
	require.NoError(t, json.Unmarshal([]byte("{"+text), &printed), r.stderr)
	return printed.Error
}

// guarded runs an apply, restore or undo, and compares its outcome with the model's findings. It follows the advice
// of a refusal, unless that is binding and accept is false. It reports whether the command has succeeded.
func (t *team) guarded(args []string, found []finding, accept bool) bool {
	verb, r := args[0], t.attempt(args)
	binding := slices.DeleteFunc(slices.Clone(found), func(f finding) bool { return !f.binding })
	for _, f := range binding {
		t.check(verb+" stops at "+f.what, r.code == exitRefused, f.names)
	}
	if len(found) == 0 {
		t.check(verb+" passes", r.code == 0, "see the last step")
	} else if len(binding) == 0 {
		t.counts[fmt.Sprintf("(%s may stop, and exits %d)", verb, r.code)]++
	}
	if r.code == 0 {
		return true
	}

	named := t.checkAdvice(r, found)
	if len(binding) > 0 && !accept {
		return false
	}
	// Every name is needed, and a name without a finding is harmless.
	r = t.attempt(args, slices.Concat(named[1:], []object{"client/acme/none"})...)
	t.check("--accept covers only its object", r.code == exitRefused, named[0])
	r = t.attempt(args, named...)
	t.check("the advice works", r.code == 0, "see the last step")
	return true
}

// checkAdvice checks a refusal against the findings, and returns the objects that it names.
func (t *team) checkAdvice(r result, found []finding) []object {
	refused, named := t.refusalIn(r), map[object]bool{}
	t.check("a refusal lists its findings", r.code == exitRefused && len(refused.Fields) > 0, r.stderr)
	for _, field := range refused.Fields {
		named[field.Object] = true
		isFound := slices.ContainsFunc(found, func(f finding) bool { return slices.Contains(f.names, field.Object) })
		t.check("a refusal names no bystander", isFound, field.Object)
		t.check("a refusal prints the flags", strings.Contains(refused.Hint, "--accept "+string(field.Object)), refused.Hint)
	}
	for _, f := range found {
		if f.binding {
			t.check("a refusal names every finding", slices.ContainsFunc(f.names, func(o object) bool { return named[o] }), f)
		}
	}
	return slices.Sorted(maps.Keys(named))
}

// checkResult compares the state with a prediction. The model does not predict generated and retiring secrets.
func (t *team) checkResult(name string, predicted facts) {
	wrong := t.now.facts.changedIn(predicted).where(func(f fact) bool {
		isGenerated := f.field == secret && strings.HasPrefix(f.value, "generated") && !predicted[f]
		return f.field != retiring && !isGenerated
	})
	t.check(name, len(wrong) == 0, wrong.list())
}
