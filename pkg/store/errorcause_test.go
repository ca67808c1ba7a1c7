package store

import (
	"encoding/json"
	"errors"
	"testing"
)

func TestErrorfWrapsACauseThatIsNeverEncoded(t *testing.T) {
	cause := errors.New("cause")
	err := Errorf(CodeDenied, "rejected%.0w", cause).WithHint("retry")
	if !errors.Is(err, cause) || !errors.Is(err, ErrDenied) || errors.Is(err, ErrInvalid) {
		t.Errorf("%#v must match exactly its cause and its code", err)
	}
	if errors.Is(Errorf(CodeDenied, "%v", cause), cause) {
		t.Error("an error that is only printed is wrapped")
	}

	const want = `{"code":"denied","message":"rejected","hint":"retry"}`
	if got, encodeErr := json.Marshal(err); encodeErr != nil || string(got) != want {
		t.Errorf("encoded as %s (%v), want %s", got, encodeErr, want)
	}
}
