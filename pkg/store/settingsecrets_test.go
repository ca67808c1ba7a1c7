package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

func TestOnlySettingsMarkedSecretAreEncrypted(t *testing.T) {
	old := Sealed{"A256GCM", "k1", "n1", "c1"}
	current := `{"settings":{"a":{"b":{"sealed":` + sealedText(old, "") + `}}}}`
	for _, c := range []struct{ fact, patch, want string }{
		{"nothing", `{"settings":{"a":1}}`, `{"settings":{"a":1}}`},
		{"what stays sealed", `{"settings":{"a":{"sealed":true}}}`, `{"settings":{"a":{"sealed":true}}}`},
		{"a text of that name elsewhere", `{"display_name":"sealed","labels":{"sealed":"x"}}`, `{"display_name":"sealed","labels":{"sealed":"x"}}`},
		{"a text beside others", `{"settings":{"a":{"sealed":"x","b":1}}}`, `{"settings":{"a":{"sealed":"x","b":1}}}`},
		{"a new one", `{"settings":{"x":{"sealed":"s"},"y":{"sealed":false}}}`,
			`{"settings":{"x":{"sealed":{"ciphertext":"x=s","enc":"","key_id":"","nonce":""}},"y":{"sealed":false}}}`},
		{"one that is there", `{"settings":{"a":{"b":{"\u0073ealed":"s"}}}}`,
			`{"settings":{"a":{"b":{"sealed":{"ciphertext":"a.b=s","enc":"","key_id":"","nonce":"n1"}}}}}`},
		{"what is no JSON", `{"settings":{"a":{"sealed":"s"}`, `{"settings":{"a":{"sealed":"s"}`},
	} {
		got, err := SealSettings([]byte(c.patch), []byte(current), func(path []string, text string, now *Sealed) (s Sealed, err error) {
			s.Ciphertext = strings.Join(path, ".") + "=" + text
			if now != nil {
				s.Nonce = now.Nonce
			}
			return s, nil
		})
		if err != nil || string(got) != c.want {
			t.Errorf("%s: %s, %v, want %s", c.fact, got, err, c.want)
		}
	}

	long := `{"settings":{"a":{"sealed":"` + strings.Repeat("x", MaxSettingSecret+1) + `"}}}`
	if _, err := SealSettings([]byte(long), nil, nil); !errors.Is(err, ErrInvalid) {
		t.Errorf("a secret that is too long: %v", err)
	}
}

func TestReplaceSettingSecrets(t *testing.T) {
	withMail := func(mail string) []byte {
		tenant := aTenant()
		tenant.Settings["mail"] = json.RawMessage(mail)
		return Encode(tenant)
	}
	doc := withMail(`{"host": "h", "password": ` + sealedA + `, "token": ` + sealedA + `}`)
	got, err := ReplaceSettingSecrets(doc, func(s SettingSecret) *Sealed {
		if s.Name() == "settings.mail.token" {
			return nil
		}
		s.Value.KeyID = "other"
		return &s.Value
	})
	if want := withMail(`{"host": "h", "password": ` + sealedB + `}`); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestSealSettingsFailsIfOneSecretCannotBeEncrypted(t *testing.T) {
	want := errors.New("no stored secret to keep")
	patch := []byte(`{"settings": {"a": {"sealed": ""}, "b": {"sealed": "text"}}}`)
	_, err := SealSettings(patch, nil, func(_ []string, text string, _ *Sealed) (Sealed, error) {
		if text == "" {
			return Sealed{}, want
		}
		return *sampleSealed(), nil
	})
	if !errors.Is(err, want) {
		t.Errorf("SealSettings = %v, want %v", err, want)
	}
}
