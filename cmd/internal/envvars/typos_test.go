package envvars

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTypoOfAnUnsetSettingIsAnError(t *testing.T) {
	for name, want := range map[string]string{
		"CPCTL_UNLOCK_FLIE":  "CPCTL_UNLOCK_FILE",
		"CPCTL_UNLOCK_FILES": "CPCTL_UNLOCK_FILE",
		"CPCTL_UNLOCKFILE":   "CPCTL_UNLOCK_FILE",
		"CPCTL_UNLOCK_FIME":  "CPCTL_UNLOCK_FILE",
		"CPCTL_unlock_file":  "CPCTL_UNLOCK_FILE",
		"CPCTL_JOINN":        "CPCTL_JOIN",

		"CPCTL_LISTN":         "", // --listen has a value
		"CPCTL_BACKUP_BUCKET": "",
		"CPCTL_LOG_DIR":       "",
		"CPCTL_JOIN_ADDR":     "",
		"CPCTL_CI":            "",
		"CPCTL_SCOPES":        "", // only a gate has --scope
		"CPCTL_KEYS_DIR":      "", // a mirror's setting
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, "hunter2")
			err := CheckTypos(append([]string{"unlock-file", "ca"}, NodeFlags...), []string{"listen"})
			if want == "" {
				assert.NoError(t, err)
			} else if assert.ErrorContains(t, err, "typo of "+want) {
				assert.NotContains(t, err.Error(), "hunter2")
			}
		})
	}
}

func TestTypoOfAProvidersSettingIsAnError(t *testing.T) {
	t.Setenv("CPCTL_PROVIDER_REDSI", "redis://127.0.0.1")
	assert.ErrorContains(t, CheckProviderTypos(nil), "typo of CPCTL_PROVIDER_REDIS")
	assert.NoError(t, CheckProviderTypos([]string{"redis"}))
}
