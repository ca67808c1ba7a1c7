//lint:file-ignore SA1019 the stored format is S2

package mutation

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"
)

// alike returns n similar commands that create clients.
func alike(n int) []Command {
	commands := make([]Command, n)
	for i := range commands {
		commands[i] = command(fmt.Sprintf("r%d", i), Mutation{
			Kind:    ClientCreate,
			Tenant:  "acme",
			Name:    fmt.Sprintf("web-%d", i),
			Payload: fmt.Appendf(nil, `{"client_id":"web-%d","redirect_uris":["https://app-%d.example/callback"]}`, i, i),
		})
	}
	return commands
}

func TestCompressedEntryRoundTrip(t *testing.T) {
	want := alike(64)
	entry := encode(want)
	compressed := CompressedEntry(encoded(want))
	if len(compressed) > len(entry)/2 {
		t.Errorf("%d bytes of %d are left, want less than half", len(compressed), len(entry))
	}
	got, err := DecodeEntry(compressed)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%d commands, %v, want the %d that were compressed", len(got), err, len(want))
	}
	if small := alike(2); !bytes.Equal(CompressedEntry(encoded(small)), encode(small)) {
		t.Error("a small entry was compressed")
	}
}

func TestDamagedCompressedEntryIsUnreadable(t *testing.T) {
	whole := CompressedEntry(encoded(alike(64)))
	nested := append([]byte{compressedVersion}, s2.Encode(nil, whole)...)
	large := append([]byte{compressedVersion}, s2.Encode(nil, make([]byte, MaxEntry+1))...)
	for _, c := range []struct {
		name   string
		entry  []byte
		reason string
	}{
		{"cut short", whole[:len(whole)-1], "decompress: s2: corrupt"},
		{"nothing", whole[:1], "decompress: s2: corrupt"},
		{"compressed twice", nested, "format"},
		{"too large", large, "decompress: size"},
	} {
		if _, err := DecodeEntry(c.entry); !errors.Is(err, ErrUnreadable) || !strings.Contains(err.Error(), c.reason) {
			t.Errorf("%s: DecodeEntry = %v, want ErrUnreadable with %q", c.name, err, c.reason)
		}
	}
}
