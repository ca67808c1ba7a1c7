package parallel

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWorkerPanicPropagatesToTheCaller(t *testing.T) {
	defer func() {
		err, ok := recover().(error)
		require.True(t, ok, "the caller must panic with an error")
		assert.Regexp(t, "^no such document\n", err.Error())
		assert.ErrorContains(t, err, "TestWorkerPanicPropagatesToTheCaller")
	}()
	Parts(10, 1, func(int, int, int) { panic("no such document") })
	t.Error("Parts returned normally")
}
