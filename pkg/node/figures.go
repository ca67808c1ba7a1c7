package node

import "time"

// LogAppends returns the number and total duration of log appends since the node started.
func (n *Node) LogAppends() (count uint64, took time.Duration) { return n.logs.Appends() }

// CertificateEnd returns the expiry time of this node's current certificate.
func (n *Node) CertificateEnd() time.Time { return n.holder.Credentials().Ends }
