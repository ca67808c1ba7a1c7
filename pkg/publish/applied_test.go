package publish

import (
	"strings"
	"testing"

	"github.com/cpctl/cpctl/pkg/publish/internal/slots"
)

func TestLargestRecordFitsInAMarkerFileSlot(t *testing.T) {
	t.Parallel()
	const most = ^uint64(0)
	full := MarkerRecord{
		State: StateIntent, Index: most, Term: most, Revision: most, Digest: strings.Repeat("f", 64),
		ClusterID: strings.Repeat("f", 36), BootID: strings.Repeat("f", 36),
	}
	if _, err := slots.Encode(most, full); err != nil {
		t.Errorf("the largest record: %v", err)
	}
	full.ClusterID = strings.Repeat("f", slots.SlotSize)
	if _, err := slots.Encode(most, full); err == nil {
		t.Error("a record larger than a slot was accepted")
	}
}
