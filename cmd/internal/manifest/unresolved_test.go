package manifest

import "testing"

func TestUnresolvedReferencesAreRecognized(t *testing.T) {
	for _, c := range []struct {
		secret          string
		refused, warned bool
	}{
		{"$(BATCH_SECRET)", true, true},
		{"$(batch.client-secret) ", true, true},
		{"${BATCH_SECRET}", true, true},
		{"${{ secrets.BATCH }}", true, true},
		{"op://Our vault/batch/password", true, true},
		{"ENC[AES256_GCM,data:Zm9v,type:str]", true, true},
		{"$BATCH_SECRET", false, true},
		{`"$(NAME)"`, false, true},
		{`$(cat secret.txt)`, false, true},
		{`${NAME:-a b}`, false, true},
		{`$[variables.x]`, false, true},
		{`$env:NAME`, false, true},
		{`%NAME%`, false, true},
		{`{{ name }}`, false, true},
		{`{{resolve:ssm:name}}`, false, true},
		{`#{Name}#`, false, true},
		{`((name))`, false, true},
		{`<path:kv/batch#secret>`, false, true},
		{`__NAME__`, false, true},
		{`vault:kv/batch`, false, true},
		{`ref+vault://kv/batch`, false, true},
		{`arn:aws:secretsmanager:x`, false, true},
		{`@Microsoft.KeyVault(SecretUri=x)`, false, true},
		{`null`, false, true},
		{`None`, false, true},
		{`undefined`, false, true},
		{`***`, false, true},
		{`[MASKED]`, false, true},
		{"<<<<<<< a password =======", false, false},
		{"GITCRYPT-password", false, false},
		{"nullable-password", false, false},
		{"%a%password%b%", false, false},
		{"$ecretPassw0rd", false, false},
		{"$(a)password$(b)", false, false},
		{"${a}password${b}", false, false},
		{"{{password}}", false, false},
		{"shop://password", false, false},
		{"ENC[a]password", false, false},
	} {
		suspicion := Suspect(c.secret, "")
		if refused, warned := suspicion.Refuses(), suspicion != nil; refused != c.refused || warned != c.warned {
			t.Errorf("%q: refused = %v, warned = %v; want %v, %v", c.secret, refused, warned, c.refused, c.warned)
		}
	}
}

func TestSecretWithAMarkOrInvalidUTF8IsLikelyWrong(t *testing.T) {
	for secret, want := range map[string]*Suspicion{
		"\ufeffZq8vN2mK7pL4xR9t":   suspectMark,
		"\xff\xfeZq8vN2mK7pL4xR9t": suspectEncoding, // UTF-16 whose NULs a shell has dropped
		"Gr\xfc\xdfe-Zq8vN2mK7pL4": suspectEncoding,
		"Grüße-Zq8vN2mK7pL4":       nil,
	} {
		if got := Suspect(secret, ""); got != want {
			t.Errorf("Suspect(%q) = %v, want %v", secret, got, want)
		}
	}
}
