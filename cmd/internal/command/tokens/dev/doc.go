// Package dev implements "cpctl dev", which runs a node, a mirror and the provider in one process, for
// developing and testing applications.
//
// A team should be able to test its production manifests, so all three are the production code. Only what
// cannot work on a laptop is replaced: issuers and secrets (manifests.go), and the SSO (login.go). The test
// login is in this package so that cpctl-provider does not contain it. testusers.go opens tenants that are not
// ready for production, such as imported ones, to the test users.
//
// Start reading at dev.go. platform.go starts and stops the parts, and summary.go describes the result.
package dev
