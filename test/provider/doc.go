// Package provider tests cpctl-provider and "cpctl dev" as real processes, with real nodes and mirrors:
// logins, pages, stores, outages, upgrades and the manual's examples.
//
// The test binary acts as each of these programs, so they run under the race detector if the tests do.
// Start reading at main_test.go, which has the cluster, the replicas, a browser and a fake SSO.
package provider
