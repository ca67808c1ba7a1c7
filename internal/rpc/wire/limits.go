package wire

import "time"

// Limits on calls.
const (
	// MaxFrame is the maximum size of a request or response. It fits the largest command (256 KiB)
	// after JSON and base64 encoding. A page of a list takes at most half of MaxFrame.
	MaxFrame = 1 << 20
	// maxMethod limits the length of a method name. All real names are shorter.
	maxMethod = 64
	// idleTimeout is the time after which the server closes a connection without calls,
	// to save memory. A client connects again automatically.
	idleTimeout = 2 * time.Minute
	// frameTimeout is the time allowed to receive a whole frame. It suffices for a link of 35 KiB/s.
	frameTimeout = 30 * time.Second
	// writeTimeout is the time allowed to write a frame.
	writeTimeout = 30 * time.Second
)

// Limits on streams.
const (
	chunkSize = 128 << 10
	MaxHead   = 64 << 10 // maximum size of the first chunk, which holds the request
	// MaxStream limits the duration of a stream. Half a gigabyte of documents takes a
	// few minutes to go through the log, and much longer on a busy machine.
	MaxStream = time.Hour
	// StreamStall is the time allowed to transfer one chunk. It suffices for a link of 4 KiB/s.
	StreamStall = 30 * time.Second
)

// EnrolWork is the server's timeout for an [EnrolRequest], including the time that the request is
// queued. It is longer than two elections.
const EnrolWork = 20 * time.Second

// PageBytes limits the total size of the documents in a page. It is well below [MaxFrame]. The limit
// is checked against the stored sizes, which is safe because removing secrets for display never makes
// a document longer.
const PageBytes = 512 << 10
