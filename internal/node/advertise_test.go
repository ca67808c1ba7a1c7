package node

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cpctl/cpctl/pkg/store"
	"github.com/cpctl/cpctl/test/support/simnet"
)

func TestOpenRejectsAnUndialableAddress(t *testing.T) {
	for _, c := range []struct{ fact, listen, advertise string }{
		{"wildcard listen address without --advertise", "0.0.0.0:0", ""},
		{"no host", "127.0.0.1:0", ":7700"},
		{"the unspecified address", "127.0.0.1:0", "[::]:7700"},
		{"port 0", "127.0.0.1:0", "n1.example:0"},
		{"no port", "127.0.0.1:0", "n1.example"},
		{"an empty port", "127.0.0.1:0", "n1.example:"},
	} {
		t.Run(c.fact, func(t *testing.T) {
			cfg := Config{
				Dir:       filepath.Join(t.TempDir(), "n"),
				Name:      "n1",
				Listen:    c.listen,
				Advertise: c.advertise,
				Stop:      func(error) {},
			}
			n, err := Open(context.Background(), cfg)
			if err == nil {
				n.Close() // Open should have failed
			}
			if !errors.Is(err, store.ErrInvalid) {
				t.Errorf("err = %v, want %v", err, store.CodeInvalid)
			}
		})
	}
}

func TestAddressErrorNamesItsFlag(t *testing.T) {
	for flag, c := range map[string]Config{
		"--listen":    {Listen: "n1.example"},
		"--advertise": {Listen: "127.0.0.1:0", Advertise: "n1.example"},
	} {
		c.Dir = filepath.Join(t.TempDir(), "n")
		c.Name = "n1"
		c.Stop = func(error) {}

		_, err := Open(context.Background(), c)
		want := flag + ` "n1.example" is not HOST:PORT`
		if err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestMoveToTheDefaultAddressWarnsUnlessRequested(t *testing.T) {
	t.Parallel()
	simnet.Run(t, func(t *testing.T) {
		const usual, standard = "127.0.0.1:7711", "127.0.0.1:7700"
		dir := filepath.Join(t.TempDir(), "n1")
		for i, start := range []struct {
			listen, address string
			warnings        int
		}{
			{"", standard, 0},
			{usual, usual, 0},
			{"", standard, 1},
			{"", standard, 0},
			{usual, usual, 0},
			{standard, standard, 0},
		} {
			var log journal
			n, err := Open(t.Context(), Config{Dir: dir, Name: "n1", Listen: start.listen, Log: log.logger()})
			if err != nil {
				t.Fatal(err)
			}
			n.Close()
			warnings := log.lines("WARN", "--listen is missing")
			assert.Equal(t, start.address, n.Address(), "start %d", i)
			assert.Len(t, warnings, start.warnings, "start %d", i)
			assert.Len(t, log.lines("--listen "+usual), start.warnings, "start %d: hints with --listen", i)
		}
	})
}
