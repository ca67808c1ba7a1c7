// Package portable tests what a developer runs on a Mac: the demo, "cpctl dev", the README's tour, and a
// node with a mirror and the provider. On Linux, the tests need the build tag that selects the same code:
//
//	go test -tags cpctl_portable ./test/portable
//
// They use a long TMPDIR behind a symbolic link, as macOS does, and no address but 127.0.0.1. They do not
// use package live, which depends on Linux.
package portable
