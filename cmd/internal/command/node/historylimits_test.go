package node

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestHistoryLimitsOutlastAStartWithoutFlags(t *testing.T) {
	const unset = -1
	defaults := historyLimits{defaultHistoryKeep, defaultHistorySize}
	large := historyLimits{4 * defaultHistoryKeep, 4 * defaultHistorySize}
	small := historyLimits{defaultHistoryKeep / 4, defaultHistorySize / 4}
	noFlags := historyLimits{unset, unset}

	dir := t.TempDir()
	start := func(flags historyLimits) (historyLimits, error) {
		f := Options{HistoryKeep: defaultHistoryKeep, HistorySize: defaultHistorySize}
		if flags.Keep != unset {
			f.HistoryKeep, f.historyKeepGiven = flags.Keep, true
		}
		if flags.Size != unset {
			f.HistorySize, f.historySizeGiven = flags.Size, true
		}
		if err := f.recallHistoryLimits(dir); err != nil {
			return historyLimits{}, err
		}
		return historyLimits{f.HistoryKeep, f.HistorySize}, f.saveHistoryLimits(dir)
	}
	for _, step := range []struct {
		name        string
		flags, want historyLimits
	}{
		{"a new node", noFlags, defaults},
		{"larger limits", large, large},
		{"a start by hand", noFlags, large},
		{"a disabled history", historyLimits{0, unset}, historyLimits{0, large.Size}},
		{"another start by hand", noFlags, large},
		{"one smaller limit", historyLimits{unset, small.Size}, historyLimits{large.Keep, small.Size}},
		{"both smaller limits", small, small},
		{"back to the defaults", noFlags, defaults},
	} {
		got, err := start(step.flags)
		require.NoError(t, err, step.name)
		assert.Equal(t, step.want, got, step.name)
	}

	require.NoError(t, os.WriteFile(historyLimitsPath(dir), []byte("damaged"), 0o600))
	_, err := start(noFlags)
	assert.ErrorContains(t, err, "cannot read the limits")
	_, err = start(large)
	assert.NoError(t, err)
}
