package certs

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/mutation"
)

// A service manager would restart the node in its emptied directory, where it creates a second cluster.
func TestRefusalTellsANodeToStopItsServiceFirst(t *testing.T) {
	for name, record := range map[string]mutation.Certificate{
		"removed": {Serial: "01", NodeID: "id", Revoked: true},
		"revoked": {Serial: "01", NodeID: "id", Revoked: true, LineRevoked: true},
	} {
		why, _ := recordRefusal(nil, record, record.Serial, record.NodeID)
		assert.Contains(t, why.Hint, "stop its service, move the contents of its data directory aside", name)
	}
}
