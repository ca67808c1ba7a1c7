package store

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestErrorfWrapsACauseThatIsNeverEncoded(t *testing.T) {
	cause := errors.New("cause")
	err := Errorf(CodeDenied, "rejected%.0w", cause).WithHint("retry")
	require.NotNil(t, err)
	assert.ErrorIs(t, err, cause)
	assert.ErrorIs(t, err, ErrDenied)
	assert.NotErrorIs(t, err, ErrInvalid)
	if errors.Is(Errorf(CodeDenied, "%v", cause), cause) {
		t.Error("an error that is only printed is wrapped")
	}

	const want = `{"code":"denied","message":"rejected","hint":"retry"}`
	if got, encodeErr := json.Marshal(err); encodeErr != nil || string(got) != want {
		t.Errorf("encoded as %s (%v), want %s", got, encodeErr, want)
	}
}
