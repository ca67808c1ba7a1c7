package prepare

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// Generated keys follow key_policy.alg, so an algorithm that was chosen with --alg or by an import does not last.
// This file reports that. The choice is not written into the policy, because a manifest would then show drift, and
// its next apply would revert it. Package loginreview reports the changes of the policy itself.

// generatedRSABits is the size of the RSA keys that package pki generates.
const generatedRSABits = 2048

// IsRSA reports whether a signing algorithm uses RSA keys.
func IsRSA(alg string) bool { return strings.HasPrefix(alg, "RS") || strings.HasPrefix(alg, "PS") }

// mainAlgs holds the algorithms of a keyset's active and next main keys.
type mainAlgs struct{ active, next string }

func mainAlgsOf(ks *store.Keyset) mainAlgs {
	active, next := keyIn(ks.Keys, store.KeyActive).Alg, keyIn(ks.Keys, store.KeyNext).Alg
	return mainAlgs{cmp.Or(active, next), cmp.Or(next, active)} // a restore omits a key that was revoked
}

// warnOfReplacedAlg warns if the policy will replace the algorithm of a first or imported key. The platform's
// keys have no policy that could be changed.
func (c *Completion) warnOfReplacedAlg(ks *store.Keyset, policy store.KeyPolicy, chosen string) {
	if chosen == policy.Alg || ks.Tenant == store.GlobalOwner {
		return
	}
	c.warnings = append(c.warnings, fmt.Sprintf("tenant/%s: later rotations replace %s with %s, which is its key_policy.alg; %s",
		ks.Tenant, chosen, policy.Alg, keepAlgAdvice(ks.Tenant, chosen, mainAlgsOf(ks))))
}

// describeAlgChange describes how a rotation or revocation changes the algorithms of an owner's main keys. It
// returns "" if they stay the same.
func describeAlgChange(owner string, policy store.KeyPolicy, before, after mainAlgs) string {
	var changes []string
	if before.active != "" && before.active != after.active {
		changes = append(changes, fmt.Sprintf("the algorithm of the active key changes from %s to %s", before.active, after.active))
	}
	if before.next != "" && before.next != after.next {
		changes = append(changes, fmt.Sprintf("the algorithm of the next key changes from %s to %s", before.next, after.next))
	}
	text := strings.Join(changes, ", and ")

	policyTakesOver := after.next == policy.Alg && before.active != policy.Alg
	switch {
	case text == "" || !policyTakesOver:
		return text
	case owner == store.GlobalOwner:
		return fmt.Sprintf("%s, because a new key of the platform has %s unless its rotation has --alg", text, policy.Alg)
	}
	return fmt.Sprintf("%s, because key_policy.alg is %s; %s", text, policy.Alg, keepAlgAdvice(owner, before.active, after))
}

// DescribeReplacedKeyset describes how the algorithm of the active key changes if a new keyset, which follows the
// policy, takes the place of ks. It returns "" if the algorithm stays the same.
func DescribeReplacedKeyset(ks *store.Keyset, policy store.KeyPolicy) string {
	before := mainAlgs{active: mainAlgsOf(ks).active}
	return describeAlgChange(ks.Tenant, policy, before, mainAlgs{policy.Alg, policy.Alg})
}

// keepAlgAdvice explains how to keep an algorithm. If a key has to be replaced too, the advice leaves it to the
// update to name that key, because another key may be the next one by the time that somebody reads a log.
func keepAlgAdvice(slug, alg string, keys mainAlgs) string {
	update := fmt.Sprintf("cpctl tenant update %s --set key_policy.alg=%s", store.ShellWord(slug), store.ShellWord(alg))
	switch alg {
	case keys.next:
		return fmt.Sprintf("if that is not intended, keep %s with this command: %s", alg, update)
	case keys.active:
		return fmt.Sprintf("if that is not intended, keep %s with this command, and follow its advice: %s", alg, update)
	}
	return fmt.Sprintf("if that is not intended, return to %s with this command, and then rotate twice: %s", alg, update)
}

// noteSmallerSuccessors points out that rotations replace an imported RSA key with smaller ones.
func (c *Completion) noteSmallerSuccessors(k *store.Key, policy store.KeyPolicy) {
	var jwk struct{ N string } // the modulus, which only an RSA key has
	if !IsRSA(policy.Alg) || json.Unmarshal(k.PublicJWK, &jwk) != nil {
		return
	}
	modulus, _ := base64.RawURLEncoding.DecodeString(jwk.N) // the import has validated the key
	if bits := new(big.Int).SetBytes(modulus).BitLen(); bits > generatedRSABits {
		c.addNote(fmt.Sprintf("key %s has %d bits, but the keys that replace it at later rotations have %d", k.KID, bits, generatedRSABits))
	}
}
