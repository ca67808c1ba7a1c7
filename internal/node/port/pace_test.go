package port

import (
	"crypto/tls"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyMirrorAndEnrollHandshakesAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPacer()
		errReached := errors.New("the handshake has its turn")
		base := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, errReached }}

		// handshake returns the errors of both sides. The server fails with errReached
		// as soon as the pacer lets it proceed.
		handshake := func(protocol string) (server, client error) {
			a, b := net.Pipe()
			defer a.Close()
			result := make(chan error)
			go func() {
				result <- tls.Client(b, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{protocol}}).Handshake()
			}()
			conn, done := new(Conns).track(a), func() {}
			server = tls.Server(conn, p.config(base, conn, &done)).Handshake()
			if conn.turn != nil {
				t.Errorf("%s: the connection kept its turn after writing", protocol)
			}
			done()
			return server, <-result
		}

		for range cap(p.turns) {
			p.turns <- struct{}{}
		}
		start := time.Now()
		if err, _ := handshake(ProtocolRaft); !errors.Is(err, errReached) || time.Since(start) > 0 {
			t.Errorf("Raft: %v after %s", err, time.Since(start))
		}
		for _, protocol := range []string{ProtocolMirror, ProtocolEnrol} {
			server, client := handshake(protocol)
			if _, alert := errors.AsType[*net.OpError](client); !errors.Is(server, net.ErrClosed) || alert {
				t.Errorf("%s without a turn: the server got %v, and the client %v", protocol, server, client)
			}
		}

		time.AfterFunc(maxTurnWait/2, func() { <-p.turns })
		for range 2 {
			if err, _ := handshake(ProtocolMirror); !errors.Is(err, errReached) {
				t.Errorf("with a free turn: %v", err)
			}
		}
	})
}
