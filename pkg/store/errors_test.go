package store

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"testing"
)

func TestErrorIsLoggedWithItsHint(t *testing.T) {
	timeout := Errorf(CodeUnavailable, "timed out")
	for _, test := range []struct {
		name string
		err  *Error
		want string
	}{
		{name: "no hint", err: timeout, want: "timed out"},
		{name: "hint", err: timeout.WithHint("refused"), want: "timed out; refused"},
		{name: "two lines", err: timeout.WithHint("refused\nstart it"), want: "timed out; refused; start it"},
		{name: "nil", want: "<nil>"},
	} {
		var log bytes.Buffer
		slog.New(slog.NewJSONHandler(&log, nil)).Warn("failed", "error", test.err)
		var line struct{ Error string }
		if err := json.Unmarshal(log.Bytes(), &line); err != nil {
			t.Fatalf("%s: cannot decode %s: %v", test.name, &log, err)
		}
		if line.Error != test.want {
			t.Errorf("%s: logged %q, want %q", test.name, line.Error, test.want)
		}
	}
}
