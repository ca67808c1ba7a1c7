package certs

import "testing"

func TestUnknownCAIsLoggedOnceWhenAllMembersPresentIt(t *testing.T) {
	var u unknownAuthority
	if u.everywhere() {
		t.Error("everywhere is true before any member was dialed")
	}
	for i, step := range []struct {
		member     string
		unknown    bool
		log        bool
		everywhere bool
	}{
		{"a", false, false, false},
		{"b", true, false, false},
		{"a", true, true, true},
		{"b", true, false, true},
		{"a", false, false, false},
		{"a", true, false, true},
	} {
		log := u.note(step.member, step.unknown)
		if log != step.log || u.everywhere() != step.everywhere {
			t.Errorf("step %d: log %v, everywhere %v, want %v, %v", i, log, u.everywhere(), step.log, step.everywhere)
		}
	}
}
