package crash

import "fmt"

// ID identifies a file or a directory. Unlike names and inode numbers, IDs are
// never reused. The zero ID means none.
type ID int

// Root is the directory that is recorded.
const Root ID = 1

// The kinds of an Op.
const (
	Mkdir    = "mkdir"
	Create   = "create"
	Write    = "write" // Write or Pwrite; both record an Offset
	Truncate = "truncate"
	Rename   = "rename"
	Exchange = "exchange"
	Remove   = "remove"
	Chmod    = "chmod"
	Sync     = "sync"
	Note     = "note" // a marker that a test has inserted
)

// Op is one recorded disk call.
type Op struct {
	Kind  string
	Node  ID // the file or directory that the call affects
	Dir   ID
	Name  string
	To    ID // Rename, Exchange: the target directory
	Other ID // Exchange: the other file or directory

	NewName string
	Data    []byte
	Offset  int64
	Size    int64
	Mode    uint32

	Seen uint64 // result of Recorder.Probe before the call
	Note any

	path, newPath string // the paths at the time of the call
}

// Path returns the call's path, relative to the recorded directory.
func (o *Op) Path() string { return o.path }

// String describes the call.
func (o *Op) String() string {
	switch o.Kind {
	case Rename, Exchange:
		return fmt.Sprintf("%s %s %s", o.Kind, o.path, o.newPath)
	case Write:
		return fmt.Sprintf("write %s, %d bytes at %d", o.path, len(o.Data), o.Offset)
	case Note:
		return fmt.Sprint(o.Note)
	}
	return o.Kind + " " + o.path
}
