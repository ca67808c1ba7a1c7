package cmd

import (
	"encoding/pem"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cpctl/cpctl/cmd/internal/clitest"
)

func TestDERFileErrorAsksForPEM(t *testing.T) {
	certPEM := clitest.NewIssuer(t).CertPEM()
	block, _ := pem.Decode(certPEM)
	files := strings.NewReplacer(
		"DER", clitest.SaveFile(t, "ca.der", string(block.Bytes)),
		"PEM", clitest.SaveFile(t, "ca.pem", string(certPEM)),
	)
	for _, line := range []string{
		"tenant list -s h:1 --ca DER --cert PEM --key PEM",
		"tenant list -s h:1 --ca PEM --cert DER --key PEM",
		"tenant list -s h:1 --ca PEM --cert PEM --key DER",
		"key import DER -t acme",
		"trust create ci --issuer https://ci.example --claim sub=job --role reader --issuer-ca-file DER",
	} {
		args := strings.Fields(line)
		for i := range args {
			args[i] = files.Replace(args[i])
		}
		r := clitest.NewWorld().Run(args...)
		assert.Equal(t, 2, r.Code, line)
		assert.Contains(t, r.Err, "ca.der is in the binary DER format instead of PEM\n", line)
		assert.Contains(t, r.Err, "openssl x509 -inform DER", line)
	}
}

func TestLintExampleFailsForAnInvalidManifest(t *testing.T) {
	_, example, found := strings.Cut(clitest.NewWorld().Run("lint", "--help").Out, "cpctl lint -f tenants/ ")
	require.True(t, found, "the help has an example for manifests")
	flags, _, _ := strings.Cut(example, "\n")
	for field, want := range map[string]int{"redirect_uris": 0, "redirect_uri": 20} {
		path := clitest.SaveFile(t, "web.yaml", "kind: client\ntenant: acme\nclient_id: web\n"+field+": [https://app.example/cb]\n")
		r := clitest.NewWorld().Run(append([]string{"lint", "-f", path}, strings.Fields(flags)...)...)
		assert.Equal(t, want, r.Code, "with %s: %s%s", field, r.Out, r.Err)
	}
}
