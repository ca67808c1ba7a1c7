package write

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/access"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/store"
)

func TestQuotaLimitsChangesPerIdentity(t *testing.T) {
	a := newCallerQuota()
	now := time.Unix(1_700_000_000, 0)
	ana := access.Actor{Role: access.Operator, Name: "ana", Serial: "1", Source: "10.0.0.9:1"}
	taken := func(by access.Actor, most int) (n int) {
		for ; n < most && a.take(by, 1, now) == nil; n++ {
		}
		return n
	}
	if n := taken(ana, 2*changesAtOnce); n != changesAtOnce {
		t.Fatalf("%d changes at once, want %d", n, changesAtOnce)
	}
	err := a.take(ana, 1, now)
	if !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), "too many changes by operator/ana") {
		t.Errorf("refused with %v", err)
	}
	renewed := ana
	renewed.Serial, renewed.Source = "2", "10.0.0.10:7"
	if a.take(renewed, 1, now) == nil {
		t.Error("a renewed certificate got a new quota")
	}
	for _, other := range []access.Actor{
		{Role: access.Operator, Name: "bob", Source: "10.0.0.9:2"},
		{Role: access.Operator, Name: "ana", Tenant: "acme", Source: "10.0.0.9:3"},
		access.Local("0"),
	} {
		if n := taken(other, 10); n != 10 {
			t.Errorf("%s was limited by ana's quota after %d changes", other, n)
		}
	}
	if n := taken(access.Local("1000"), 3*changesAtOnce); n != 3*changesAtOnce {
		t.Errorf("an administrator at the socket is refused after %d changes", n)
	}
	now = now.Add(time.Second)
	if n := taken(ana, changesAtOnce); n != changesPerSecond {
		t.Errorf("%d changes a second later, want %d", n, changesPerSecond)
	}
	now = now.Add(-time.Hour)
	if n := taken(ana, 1); n != 0 {
		t.Error("a clock that is set back fills the bucket")
	}
}

func TestQuotaCostGrowsWithRequestSize(t *testing.T) {
	big := json.RawMessage(`"` + strings.Repeat("x", 10*changeBytes) + `"`)
	for want, req := range map[int]*mutation.Request{
		1:  {Patch: json.RawMessage(`{}`)},
		11: {Patch: big},
		21: {Patch: big, Set: []store.Element{{Path: "settings.x", Value: big}}},
	} {
		if got := costOf(req); got != want {
			t.Errorf("cost %d, want %d", got, want)
		}
	}
}
