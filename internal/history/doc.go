// Package history keeps what commands have changed in the documents of the state: who did it and
// when, and each document before and after it, without secrets.
//
// Each node has a Record in history/ of its data directory. The state machine tells it the effect of
// each command (Record.Add), which takes a moment: one goroutine writes the files. A record is no part
// of the state, so it may lack changes. They were lost on a full disk, or the node has got a whole state
// from another one. Nodes apply the same commands, so any other node has the same lines, and the record
// gets them from there (Record.Hole and Record.Fill).
//
// A Point names a state by its revision and its digest. Each line has the point that its command has led
// to, and each file the point at which it begins. So it is known whether a line belongs to the past of the
// present state, even if a revision exists twice, as after "cpctl recover".
//
// Each change has the uid of its tenant, because a slug can pass to another tenant. [Page.Restrict] uses
// it to hide the changes of that other tenant, and [Baseline] attributes changes from before uids were recorded.
//
// Begin with Change, then Record, then Page.
package history
