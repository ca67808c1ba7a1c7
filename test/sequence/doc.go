// Package sequence searches for sequences of commands that violate a rule, such as "a
// revoked secret never becomes valid again". Such bugs appear where a second code path
// (restore, undo, export, registration) skips a check that the first one makes.
//
// It is a state-machine test. rapid draws steps, which run real commands and HTTP requests
// against either node of a real cluster. They share two tenant slugs and two client ids, so
// objects are often deleted and recreated. After every write and at the end, the test saves
// the state, reads it back, and checks the rules against its own model of what happened. The
// model never reads the cluster's record of revocations. A failing sequence is shrunk and
// printed as a shell script.
//
// Each test draws from the steps of one topic, which makes deep sequences such as save,
// revoke, restore likely. TestMixedSequences draws from all steps.
//
//	go test -tags integration ./test/sequence                               # seconds, with a fixed seed
//	CPCTL_TEST_LONG=1 go test -tags integration ./test/sequence             # minutes, with a fixed seed
//	go test -tags integration ./test/sequence -timeout 0 -duration 20m      # with random seeds
//	go test -tags integration ./test/sequence -run Key -rapid.seed 7        # repeat a failure
//	go test -tags integration ./test/sequence -program /path/to/cpctl -rules undo-uid -duration 1m
//
// The long runs also fail if a kind of step never succeeded. The patches named sequence-*
// in test/mistakes remove one fix each, and the search must find the bug.
//
// # Adding a step
//
// Add a row to the table in the file of the subject, such as secrets_test.go:
//
//	{"client disable", weights{secrets: 1, registration: 3}, func(w *world) bool {
//		return w.needClient() && w.write("client disable %s -t %s", w.client, w.tenant).ok()
//	}},
//
// The weights set how often each topic draws the step. The function reports whether the step
// succeeded; a rejected command is not a failure of the test. w.tenant, w.client and w.node
// are already drawn, and pick makes further choices. Use no other randomness for choices,
// or the sequence cannot be replayed. Values that differ between runs, such as key ids, go
// through w.bind, so that the printed script computes them too.
//
// A new row or weight changes the sequences that the fixed seeds draw, so run the
// sequence-* patches afterward. A check inside an existing step does not change them.
//
// # Adding a rule
//
// Add its name to rules in model_test.go. Call w.violate from the step that can observe a
// violation, or from a function in world.check if the rule must hold after every write.
package sequence
