package node

import (
	"errors"
	"os"

	"github.com/cpctl/cpctl/internal/node/nodedir"
	"github.com/cpctl/cpctl/pkg/store"
)

// stopRecord is the content of [nodedir.AheadFile] and [nodedir.CopyFile]. A service manager restarts a node
// that has failed, and the evidence may be gone by then, so these files keep the node stopped. The
// content is for people; only a file's presence counts.
type stopRecord struct {
	// Index is that of an applied entry that the leader lacked.
	Index uint64 `json:"index,omitempty"`
	// Original is the address at which the original of this copy was running.
	Original   string     `json:"original,omitempty"`
	DetectedAt store.Time `json:"detected_at"`
}

// saveStopMarker writes a marker durably. It only logs a failure, because the node stops in any case.
func (n *Node) saveStopMarker(file string, marker stopRecord) {
	marker.DetectedAt = store.TimeOf(n.cfg.Now())
	if err := n.dir.SaveRecord(file, marker); err != nil {
		n.cfg.Log.Error("cannot record that this node must stay stopped; keep it from restarting",
			"file", file, "error", err)
	}
}

// checkStopMarkers returns an error if an earlier run has left a marker.
func (n *Node) checkStopMarkers() error {
	for _, marker := range []struct {
		file    string
		refusal error
	}{
		{
			file:    nodedir.AheadFile,
			refusal: n.aheadError("this node stays stopped, because its leader lacked log entries that it has applied"),
		},
		{
			file:    nodedir.CopyFile,
			refusal: n.copyError("it stays stopped, because an earlier start found the original running"),
		},
	} {
		_, err := os.Lstat(n.dir.File(marker.file))
		if err == nil {
			return marker.refusal
		}
		if !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
