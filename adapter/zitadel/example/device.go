//go:build linux

package main

import (
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/cpctl/cpctl/adapter/zitadel"
)

// device asks for the code that a device shows (RFC 8628), and reports the result of its login.
func (p *pages) device(w http.ResponseWriter, r *http.Request) error {
	form := struct{ Code, Problem string }{Code: r.FormValue("user_code")}
	if r.Method != http.MethodPost {
		switch r.FormValue("result") {
		case "granted":
			showMessage(w, "Your device is connected", "You can close this page and return to your device.")
		case "denied":
			showMessage(w, "Your device was not connected", "You can close this page.")
		default:
			show(w, http.StatusOK, "device", form)
		}
		return nil
	}

	if !p.guesses.allow(callerNetwork(r), time.Now()) {
		w.Header().Set("Retry-After", "60")
		form.Problem = "Too many attempts. Please wait a minute and try again."
		show(w, http.StatusTooManyRequests, "device", form)
		return nil
	}
	login, err := p.provider.DeviceLogin(r, form.Code)
	if errors.Is(err, zitadel.ErrNoLogin) {
		form.Problem = "This code is incorrect or has expired."
		show(w, http.StatusBadRequest, "device", form)
		return nil
	}
	if err != nil {
		return err
	}
	p.redirect(w, r, "/login?id="+url.QueryEscape(login.ID))
	return nil
}

// guessesPerMinute limits the codes that one caller can try at each replica. User codes are short
// enough to be guessed otherwise (RFC 8628 section 5.1).
const guessesPerMinute = 10

// guessLimiter counts attempts per network. The zero value is ready to use.
type guessLimiter struct {
	mu     sync.Mutex
	reset  time.Time
	counts map[netip.Prefix]int
}

func (l *guessLimiter) allow(network netip.Prefix, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.After(l.reset) {
		l.reset, l.counts = now.Add(time.Minute), map[netip.Prefix]int{}
	}
	l.counts[network]++
	return l.counts[network] <= guessesPerMinute
}

// callerNetwork returns the caller's IPv4 address or IPv6 /64 network. It assumes that a peer with a
// private address is the reverse proxy, which appends the caller to X-Forwarded-For.
func callerNetwork(r *http.Request) netip.Prefix {
	address := parseAddress(r.RemoteAddr)
	if address.IsLoopback() || address.IsPrivate() {
		hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
		if forwarded := parseAddress(strings.TrimSpace(hops[len(hops)-1])); forwarded.IsValid() {
			address = forwarded
		}
	}
	network, _ := address.Prefix(min(address.BitLen(), 64))
	return network
}

// parseAddress parses an IP address with an optional port. It returns the zero value for other text.
func parseAddress(text string) netip.Addr {
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		return withPort.Addr().Unmap()
	}
	address, _ := netip.ParseAddr(text)
	return address.Unmap()
}
