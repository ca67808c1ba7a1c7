// Package storetest has the tests that every store of the provider must pass.
package storetest

import (
	"bytes"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cpctl/cpctl/pkg/provider"
	"github.com/cpctl/cpctl/test/poll"
)

// Store is what cpctl-provider needs.
type Store interface {
	provider.Store
	provider.Swapper
}

// Run tests an empty store with each kind of key that a store may treat differently.
func Run(t *testing.T, s Store) {
	for _, prefix := range []string{"login:", "access:", "refresh:"} {
		for name, test := range map[string]func(*testing.T, Store, string){
			"put, get and take": testPutGetTake, "swap": testCompareAndSwap, "expiry": testExpiry, "one winner": testOnlyOneCallerWins,
		} {
			t.Run(prefix+name, func(t *testing.T) { test(t, s, prefix+name) })
		}
	}
}

// InAnHour returns an expiration time that outlasts a test.
func InAnHour() time.Time { return time.Now().Add(time.Hour) }

// Put stores a value, or fails the test.
func Put(t testing.TB, s Store, key string, value []byte, until time.Time) {
	t.Helper()
	if err := s.Put(t.Context(), key, value, until); err != nil {
		t.Fatal(err)
	}
}

// Want checks a stored value. It distinguishes a missing value (nil) from an empty one.
func Want(t testing.TB, s Store, key string, want []byte) {
	t.Helper()
	got, err := s.Get(t.Context(), key)
	if err != nil {
		t.Errorf("Get(%q): %v", key, err)
		return
	}
	// A missing value is nil, and differs from an empty one.
	if !bytes.Equal(got, want) || (got == nil) != (want == nil) {
		t.Errorf("Get(%q) = %#v, want %#v", key, got, want)
	}
}

func testPutGetTake(t *testing.T, s Store, key string) {
	for _, value := range [][]byte{[]byte("a\x00\xff\r\nb"), {}} {
		Want(t, s, key, nil)
		Put(t, s, key, value, InAnHour())
		Want(t, s, key, value)
		got, err := s.Take(t.Context(), key)
		if err != nil {
			t.Errorf("Take(%q): %v", key, err)
		} else if got == nil || !bytes.Equal(got, value) {
			t.Errorf("Take(%q) = %#v, want %#v", key, got, value)
		}
		if got, err := s.Take(t.Context(), key); err != nil || got != nil {
			t.Errorf("second Take = %#v, %v; want nil", got, err)
		}
	}
}

func testCompareAndSwap(t *testing.T, s Store, key string) {
	a, b, empty := []byte("a\x00\xff"), []byte("b"), []byte{}
	for _, c := range []struct {
		name         string
		current, old []byte
		swapped      bool
	}{
		{"create", nil, nil, true},
		{"create over a value", a, nil, false},
		{"create over an empty value", empty, nil, false},
		{"replace", a, a, true},
		{"replace an empty value", empty, empty, true},
		{"replace another value", a, b, false},
		{"replace a missing value", nil, a, false},
		{"missing is not empty", nil, empty, false},
	} {
		if c.current != nil {
			Put(t, s, key+c.name, c.current, InAnHour())
		}
		swapped, err := s.CompareAndSwap(t.Context(), key+c.name, c.old, []byte("new"), InAnHour())
		if err != nil || swapped != c.swapped {
			t.Errorf("%s: swapped = %v, %v; want %v", c.name, swapped, err, c.swapped)
		}
		if c.swapped {
			Want(t, s, key+c.name, []byte("new"))
		} else {
			Want(t, s, key+c.name, c.current)
		}
	}
}

func testExpiry(t *testing.T, s Store, key string) {
	old, value := []byte("old"), []byte("new")
	for name, write := range map[string]func(until time.Time){
		"Put": func(until time.Time) { Put(t, s, key, value, until) },
		"CompareAndSwap": func(until time.Time) {
			if swapped, err := s.CompareAndSwap(t.Context(), key, old, value, until); !swapped || err != nil {
				t.Fatalf("swapped = %v, %v", swapped, err)
			}
		},
	} {
		for _, past := range []time.Time{{}, time.Now()} {
			Put(t, s, key, old, InAnHour())
			write(past)
			Want(t, s, key, nil)
		}

		Put(t, s, key, old, InAnHour())
		write(time.Now().AddDate(1000, 0, 0))
		Want(t, s, key, value)

		Put(t, s, key, old, InAnHour())
		write(time.Now().Add(50 * time.Millisecond))
		poll.Until(t, time.Minute, "the value of "+name+" expires", func() bool {
			got, err := s.Get(t.Context(), key)
			return got == nil && err == nil
		})
	}
}

func testOnlyOneCallerWins(t *testing.T, s Store, key string) {
	old := []byte("old")
	for range 5 {
		Put(t, s, key+"code", old, InAnHour())
		Put(t, s, key+"token", old, InAnHour())
		var takes, swaps atomic.Int32
		var callers sync.WaitGroup
		for range 8 {
			callers.Go(func() {
				if value, _ := s.Take(t.Context(), key+"code"); value != nil {
					takes.Add(1)
				}
				if swapped, _ := s.CompareAndSwap(t.Context(), key+"token", old, []byte("new"), InAnHour()); swapped {
					swaps.Add(1)
				}
			})
		}
		callers.Wait()
		if takes.Load() != 1 || swaps.Load() != 1 {
			t.Fatalf("%d takes and %d swaps succeeded, want 1 of each", takes.Load(), swaps.Load())
		}
	}
}
