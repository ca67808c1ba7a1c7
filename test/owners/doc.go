// Package owners is the executable specification of the rule for teams:
//
//	A login that is bound to an owner is a reader everywhere, and an operator in the tenants that
//	belong to that owner or to one below it. It adds tenants by applying them. It can neither take
//	a tenant nor give one away.
//
// Two teams, the previews of one of them, and an admin take random steps on a real node. A second node
// is its twin. There, a full operator repeats each step of a team that the rule allows, and a reader
// repeats each other one. Both nodes must give the same response, and then have the same content. So the
// test needs no model of what a request does, and it notices a refusal of correct work as well as a breach.
//
// Depending on the seed, a team logs in with a trust or with a token. The rule is the same for both.
//
// Start reading at rule_test.go. The test fails if its seeds have not exercised every check, and the
// patches named owners-* in test/mistakes show that it finds bugs in both directions.
//
//	go test -tags integration ./test/owners                # seconds, with fixed seeds
//	go test -tags integration ./test/owners -seeds 300     # minutes
//	go test -tags integration ./test/owners -seeds 300 -run /seed_42$
//
// A failure prints the steps. Package attacks tries a team's login with every method and route.
package owners
