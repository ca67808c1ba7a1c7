package secrethash

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"golang.org/x/crypto/argon2"
	"golang.org/x/crypto/bcrypt"
)

const long = "a secret that is much longer than sixty-four bytes, so that the digest has to be repeated more than once"

func bcrypted(t *testing.T, secret string) string {
	t.Helper()
	b, err := bcrypt.GenerateFromPassword([]byte(secret), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// Other programs generated these hashes: openssl passwd and Python's hashlib.
func TestVerifyAcceptsHashesFromOtherServers(t *testing.T) {
	b := bcrypted(t, "insecure_secret")
	salted, err := hex.DecodeString("00112233445566778899aabbccddeeff")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ fact, text, secret string }{
		{"crypt with SHA-512", "$6$saltstring$svn8UoSVapNtMuq1ukKS4tPQd8iKwSMHWjl/O817G3uBnIFNjnQJuesI68u4OTLiBFdcbYEdFCoEOfaS35inz1", "Hello world!"},
		{"crypt with SHA-256", "$5$saltstring$5B8vYYiY.CVt1RlTTf8KbXBH3hsxY/GNooZaBBGWEc5", "Hello world!"},
		{"crypt of one letter", "$5$ab$5ydlOaPxAq0VpamGFK.BZgHF7HlR0erJsH.F7VB19f0", "x"},
		{"crypt of a long secret", "$6$0123456789abcdef$ebsvvQUWIG1raHwVAfWUugR3jiEKf7YmUiwt3zRPCMOF/08NFUOHcYk7lzkOymJg4cepM5YLsFhJupuCn.gK7.", long},
		{"PBKDF2 of Authelia", "$pbkdf2-sha512$310000$c2l4dGVlbi1ieXRlcy1vaw$Dp8KMrlMWjQzJ/JVqkJm5FxAF7cbzk5yfOi0c7ONRTn09WBVBdi0pvKhbOLCBRyhUPCR2R1v3Ujytl1591hkiw", "insecure_secret"},
		{"PBKDF2 of Hydra", "$pbkdf2-sha256$i=25000,l=32$" + base64.RawStdEncoding.EncodeToString(salted) + "$deXnajfWf8pGBn7brgk8/NE81iX0sAJ5LQPpqqyxnxo", "insecure_secret"},
		{"bcrypt", b, "insecure_secret"},
		{"bcrypt of Spring", "{bcrypt}" + b, "insecure_secret"},
		{"PBKDF2 of Spring", "{pbkdf2}00112233445566777f26c0fe2c560c1a24d1c0abbcbdc314e05d36c796e2d9747bdd703687c8d20b", "insecure_secret"},
		{"PBKDF2 of Spring 5.8", "{pbkdf2@SpringSecurity_v5_8}00112233445566778899aabbccddeeff1f5ade62f4bf51f12411ae6ba5e75d2562505fe835760c2ee2452ab10852936c", "insecure_secret"},
		{"a salted digest of Spring", "{SHA-256}{00ff}dbc47b06c3371de3bc9531e9dc4a90207bd2656377fdbf45bf8a538ca9a15d25", "insecure_secret"},
	} {
		hash, isHash, err := Read(c.text)
		if err != nil || !isHash {
			t.Errorf("%s: Read = %q, %v, %v, want a hash", c.fact, hash, isHash, err)
			continue
		}
		if !Verify(hash, []byte(c.secret)) {
			t.Errorf("%s: the secret is refused", c.fact)
		}
		if Verify(hash, []byte(c.secret+"x")) || Verify(hash, nil) {
			t.Errorf("%s: a wrong secret is accepted", c.fact)
		}
	}
}

func TestReadDigestAcceptsUnsaltedHashes(t *testing.T) {
	for _, text := range []string{"K7gNU3sdo+OL0wNhqoVWhr3g6s1xYv72ol/pe/Unols=", "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b"} {
		hash, err := ReadDigest(text) // text is the digest of "secret"
		assert.NoError(t, err, text)
		assert.True(t, Verify(hash, []byte("secret")), "%s, read as %q, matches its secret", text, hash)
		assert.False(t, Verify(hash, []byte("Secret")), "%s, read as %q, matches another secret", text, hash)
	}
	if hash, err := ReadDigest("c2hvcnQ="); err == nil {
		t.Errorf("five bytes are a digest: %q", hash)
	}
}

func TestReadDoesNotMistakeASecretForAHash(t *testing.T) {
	for _, text := range []string{"insecure_secret", "cps_xMq6llpEydursbKxWO6It3-1C7XyJsDl7z9eNiRGFWY", "{noop}secret", "pa$$word", "K7gNU3sdo+OL0wNhqoVWhr3g6s1xYv72ol/pe/Unols="} {
		if hash, isHash, err := Read(text); isHash || err != nil {
			t.Errorf("%q is the hash %q, %v", text, hash, err)
		}
	}
}

// Changing any character invalidates a hash, so two implementations cannot parse the
// same hash differently.
func TestNativeHashesHaveOneCanonicalEncoding(t *testing.T) {
	salt := []byte("sixteen bytes ok")
	sum := sha256.Sum256(append(bytes.Clone(salt), "secret"...))
	for _, hash := range []string{
		"sha256$" + base64.RawURLEncoding.EncodeToString(salt) + "$" + base64.RawURLEncoding.EncodeToString(sum[:]),
		"$argon2id$v=19$m=8,t=1,p=1$" + base64.RawStdEncoding.EncodeToString(salt) + "$" + base64.RawStdEncoding.EncodeToString(argon2.IDKey([]byte("secret"), salt, 1, 8, 1, 32)),
	} {
		if !Verify(hash, []byte("secret")) {
			t.Fatalf("%s is not the hash of its secret", hash)
		}
		for i := range hash {
			others := []string{hash[:i] + hash[i+1:], hash[:i] + "$" + hash[i:], hash[:i] + "\n" + hash[i:], hash[:i] + " " + hash[i:], hash + "="}
			for bit := range 7 {
				others = append(others, hash[:i]+string(rune(hash[i]^1<<bit))+hash[i+1:])
			}
			for _, other := range others {
				if other != hash && Verify(other, []byte("secret")) {
					t.Errorf("%q is accepted as %q", other, hash)
				}
			}
		}
	}
}

// A hash whose cost parameters would overload a server is rejected without computing
// it.
func TestHashCostIsBounded(t *testing.T) {
	costly := strings.Replace(bcrypted(t, "x"), "$04$", "$31$", 1)
	began := time.Now()
	for _, hash := range []string{
		costly,
		"$6$rounds=999999999$saltstring$" + strings.Repeat("a", 86),
		"$pbkdf2-sha512$4000000000$c2FsdHNhbHQ$" + strings.Repeat("a", 86),
		"$pbkdf2-sha512$400000000$c2FsdHNhbHQ$" + strings.Repeat("A", 86),
		"$argon2id$v=19$m=4194304,t=1,p=1$c2FsdHNhbHQ$" + strings.Repeat("A", 43),
		"$argon2id$v=19$m=19456,t=17,p=1$c2FsdHNhbHQ$" + strings.Repeat("A", 43),
		"$argon2id$v=19$m=19456,t=2,p=255$c2FsdHNhbHQ$" + strings.Repeat("A", 43),
	} {
		if err := Check(hash); !errors.Is(err, errCost) {
			t.Errorf("Check(%s) = %v, want errCost", hash, err)
		}
		if Verify(hash, []byte("x")) {
			t.Errorf("%s has the secret x", hash)
		}
	}
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("to refuse them took %s", took)
	}
}

// FuzzRead checks that every hash that Read accepts also passes Check.
func FuzzRead(f *testing.F) {
	for _, s := range []string{"$6$saltstring$svn8", "$pbkdf2-sha512$1$c2FsdA$AAAAAAAAAAAAAAAAAAAAAA", "{bcrypt}$2a$04$", "{SHA-256}{x}00", "$digest-sha256$$$", "sha256$a$b", "$argon2id$v=19$m=8,t=1,p=1$$", "$5$rounds=1000$a$b", "{pbkdf2}00"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		hash, isHash, err := Read(text)
		if err == nil && isHash {
			assert.NoError(t, Check(hash), "%q is read as %q", text, hash)
		}
		if !isHash && hash != "" {
			t.Errorf("%q is no hash, and %q", text, hash)
		}
	})
}
