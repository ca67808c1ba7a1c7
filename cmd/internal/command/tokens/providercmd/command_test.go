package providercmd

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHelpShowsASwitchWithoutAValue(t *testing.T) {
	var stdout, stderr bytes.Buffer
	require.Zero(t, run(t.Context(), "test", []string{"--help"}, &stdout, &stderr), "exit code")
	help := stdout.String()
	assert.NotContains(t, help, "true|false")
	assert.Regexp(t, `\n      --check +report problems`, help)
	assert.Regexp(t, `\n  -h, --help +help for`, help)
	assert.Regexp(t, `\n      --login-rate N +let one .* \(default 300\)\n`, help)
	assert.Regexp(t, `(?s)^Issue tokens.*\nUsage:\n.*\nExamples:\n.*\nFlags:\n.*\nLearn more`, help)
}
