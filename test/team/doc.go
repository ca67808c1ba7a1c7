// Package team is the executable specification of the rule for access:
//
//	An apply never gives back access that was taken away by hand. What the manifests have set,
//	or have agreed with, they may change again. A restore or undo brings back what you ask for,
//	but lifts no newer lockout, and revives no replaced credential. To make an exception, name
//	the object with --accept.
//
// A random team merges manifests, makes changes by hand, and undoes, restores and rebuilds, on a
// real node. Before each apply, undo and restore, a model predicts the result and its findings. The
// test checks both directions: a command must stop at a binding finding, and must pass if there
// is no finding. A finding that is not binding marks a rare case in which the cluster may ask for
// one --accept instead of keeping more records. The model never reads those records.
//
// Start reading at rule_test.go, which has the model. The test fails if its seeds have not
// exercised every check, and the patches named team-* in test/mistakes show that it finds bugs in
// both directions.
//
//	go test -tags integration ./test/team                # seconds, with fixed seeds
//	go test -tags integration ./test/team -seeds 300     # minutes
//	go test -tags integration ./test/team -seeds 300 -run /seed_42$
//
// A failure prints the team's steps. Package sequence covers the commands outside this rule.
package team
