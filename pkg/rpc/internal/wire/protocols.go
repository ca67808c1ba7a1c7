package wire

import "github.com/cpctl/cpctl/pkg/cluster"

// Protocols of a node. They are selected by ALPN on the port, and by the first line of
// a connection to the socket.
const (
	ProtocolRPC    = "cpctl-rpc/1"
	ProtocolStream = "cpctl-stream/1"
	ProtocolHTTP   = "http/1.1" // on the socket, detected by the request method instead of a preamble
)

// ProtocolEnrol is for callers without a certificate. The connection carries one request and one
// response, each encoded as a length (uint32, big endian) followed by JSON.
const ProtocolEnrol = "cpctl-enrol/1"

// MaxEnrolRequest is the maximum size of an [EnrolRequest], which holds a base64-encoded CSR and a
// few names.
const MaxEnrolRequest = 8 << 10

// EnrolRequest asks for a certificate in exchange for a join or login token.
type EnrolRequest struct {
	TimeoutMS int64                `json:"timeout_ms"`
	Args      cluster.EnrolRequest `json:"args"`
}
