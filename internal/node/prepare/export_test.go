package prepare

import "testing"

// LimitDocuments lowers the limit on documents until the test ends. The test must not be parallel.
func LimitDocuments(t *testing.T, most int) {
	usual := maxDocuments
	t.Cleanup(func() { maxDocuments = usual })
	maxDocuments = most
}
