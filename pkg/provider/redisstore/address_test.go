package redisstore

import (
	"errors"
	"testing"
)

// Connection errors quote the address, so a password that was written into it must not get that far.
func TestOpenRejectsAPasswordInAnAddress(t *testing.T) {
	for _, test := range []struct {
		name, url string
		want      error
	}{
		{name: "in the host", url: "redis://localhost,password=hunter2", want: errInvalidURL},
		{name: "in the socket's path", url: "unix:///nowhere/redis.sock&password=hunter2", want: errInvalidURL},
		{
			name: "in a sentinel's address",
			url:  "redis://127.0.0.1:1?master_name=main&addr=hunter2@127.0.0.1:2",
			want: errInvalidURL,
		},
		{name: "as a parameter", url: "redis://127.0.0.1:1?master_name=main&addr=127.0.0.1:2&password=a@b"},
		{name: "before the host", url: "redis://:password=a@127.0.0.1:1"},
	} {
		store, err := Open(test.url, "")
		if err == nil {
			store.Close()
		}
		if !errors.Is(err, test.want) {
			t.Errorf("%s: Open(%q) = %v, want %v", test.name, test.url, err, test.want)
		}
	}
}
