package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"

	"github.com/cpctl/cpctl/internal/base/network"
	"github.com/cpctl/cpctl/internal/node/port"
	"github.com/cpctl/cpctl/pkg/pki"
	"github.com/cpctl/cpctl/pkg/store"
)

// network returns the network that the node listens and dials on.
func (n *Node) network() network.Network { return network.For(n.cfg.Dir) }

// dialTCP connects to another member, without TLS.
func (n *Node) dialTCP(ctx context.Context, address string) (net.Conn, error) {
	return n.network().DialContext(ctx, "tcp", address)
}

// listen opens the port, unless it is already open, and saves the node's addresses.
func (n *Node) listen() error {
	address, err := n.listenAddress()
	if err != nil {
		return err
	}

	ln := n.port
	n.port = nil
	if ln == nil {
		ln, err = port.Open(n.network(), address)
		if err != nil {
			return err
		}
	}
	n.mux = port.NewMux(ln, port.Config{
		TLS:     n.ownCertificate.ServerTLS(),
		Conns:   n.conns,
		Refused: n.tellRefused,
		Log:     n.cfg.Log,
	})

	listen := ln.Addr().String()
	advertise := cmp.Or(n.cfg.Advertise, listen)
	if n.self.Listen == listen && n.self.Advertise == advertise {
		return nil
	}
	if former := n.self.Listen; n.cfg.defaultListen && former != "" && former != listen {
		flags := "--listen " + store.ShellWord(former)
		if n.self.Advertise != former {
			flags += " --advertise " + store.ShellWord(n.self.Advertise)
		}
		n.cfg.Log.Warn("this node is moving to the default address, because --listen is missing; other hosts cannot reach it there",
			"before", former, "now", listen, "hint", "to move it back, restart it with "+flags)
	}

	n.self.Listen = listen
	n.self.Advertise = advertise
	return n.dir.Save(n.self)
}

// listenAddress returns the address to listen on. For port 0, it reuses the previously chosen port
// if the host is the same.
func (n *Node) listenAddress() (string, error) {
	host, number, err := net.SplitHostPort(n.cfg.Listen)
	if err != nil {
		return "", err
	}

	keptHost, keptNumber, err := net.SplitHostPort(n.self.Listen)
	if number == "0" && err == nil && keptHost == host {
		return net.JoinHostPort(host, keptNumber), nil
	}
	return n.cfg.Listen, nil
}

// tellRefused reports a rejected connection whose peer had a certificate from the cluster's CA.
// Other rejected connections are only logged.
func (n *Node) tellRefused(conn *tls.Conn, err error) {
	n.stopIfSuperseded(err)
	s := conn.ConnectionState()
	if len(s.PeerCertificates) == 0 || port.IsNoise(err) { // an unverified peer or a network error
		return
	}

	id, unnamed := pki.IdentityOf(s.PeerCertificates[0])
	if unnamed != nil {
		return
	}
	n.cfg.Refused(id.Actor(conn.RemoteAddr().String()), s.NegotiatedProtocol, err)
}
