package network

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const near, far, refusing, silent = "192.0.2.1", "192.0.2.2", "192.0.2.3", "2001:db8::1"

// connectByAddress simulates the hosts above. None of them sends any data.
func connectByAddress(ctx context.Context, _, address string) (net.Conn, error) {
	switch ip, _, _ := net.SplitHostPort(address); ip {
	case far:
		time.Sleep(800 * time.Millisecond)
		fallthrough
	case near:
		conn, _ := net.Pipe()
		return conn, nil
	case refusing:
		return nil, syscall.ECONNREFUSED
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestDialerLimitsEachStepSeparately(t *testing.T) {
	const lookupTime, timeout = 5 * time.Second, time.Second
	for name, tt := range map[string]struct {
		ips     []string
		tls     bool
		wantErr error
		want    time.Duration // after the lookup
	}{
		"one address":            {ips: []string{near}},
		"silent IPv6":            {ips: []string{silent, near}, want: raceDelay},
		"refused, then accepted": {ips: []string{refusing, near}},
		"slow, then silent":      {ips: []string{far, silent}, want: 800 * time.Millisecond},
		"refused":                {ips: []string{refusing}, wantErr: syscall.ECONNREFUSED},
		"refused, then silent":   {ips: []string{refusing, silent}, wantErr: context.DeadlineExceeded, want: timeout},
		"silent after TCP":       {ips: []string{far}, tls: true, wantErr: context.DeadlineExceeded, want: 800*time.Millisecond + timeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			lookup := func(ctx context.Context, _ string) ([]string, error) {
				time.Sleep(lookupTime)
				return tt.ips, ctx.Err()
			}
			d, began := Dialer{Timeout: timeout, Lookup: lookup, Connect: connectByAddress}, time.Now()
			var err error
			if tt.tls {
				_, err = d.DialTLS(t.Context(), "n1.example:7700", &tls.Config{ServerName: "n1.example"})
			} else {
				_, err = d.DialTCP(t.Context(), "n1.example:7700")
			}
			if took := time.Since(began) - lookupTime; !errors.Is(err, tt.wantErr) || took != tt.want {
				t.Errorf("%s: got %v after %s, want %v after %s", name, err, took, tt.wantErr, tt.want)
			}
		})
	}
}
