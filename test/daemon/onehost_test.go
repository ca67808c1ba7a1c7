//go:build integration

package daemon

import (
	"strings"
	"testing"

	"github.com/cpctl/cpctl/test/support/long"
)

// oneHostScript has the steps between the guide's commands, which replace the words in braces.
const oneHostScript = `
issuer=https://id.acme.example
new_token() { curl -fsS -u "$1:$(cat $1.secret)" -d grant_type=client_credentials $issuer/oauth/token | jq -er .access_token; }
call() { curl -sS -H "Authorization: Bearer $2" https://$1.acme.example/; }

# 1. Set up the host, with "cpctl dev" as the SSO.
for n in 1 2 3; do new_machine 10.0.0.$n; done
echo 10.0.0.1 {id,ledger,orders,search}.acme.example >>/etc/hosts
cat >sso.yaml <<END
{kind: tenant, slug: sso, login: {upstream: dev, allow: [{groups: eng}]}}
---
{kind: scope, tenant: sso, name: groups, claims: [groups]}
---
{kind: client, tenant: sso, client_id: cpctl, first_party: true, grant_types: [authorization_code, refresh_token],
 redirect_uris: ["$issuer/callback"], scopes: [openid, email, profile, groups, offline_access]}
END
cpctl dev --listen 127.0.0.1:9090 -f sso.yaml >sso.log 2>&1 &
{set up}

# 2. Caddy runs the guide's file with its own CA, and also plays the APIs.
cat >Caddyfile <<END
{
	admin off
	local_certs
	skip_install_trust
}
import /run/10.0.0.1/etc/caddy/Caddyfile
http://:3001, http://:3002, http://:3003 {
	respond "{http.request.port} {header.X-Auth-Subject}"
}
END
caddy run >/run/10.0.0.1/run/caddy.log 2>&1 &
export CURL_CA_BUNDLE=/run/10.0.0.1/run/ca.crt
await 'cp .local/share/caddy/pki/authorities/local/root.crt $CURL_CA_BUNDLE && curl -s https://{id,ledger,orders,search}.acme.example --fail-early'
CURL_CA_BUNDLE=/run/ca.crt >response {call an API}
test "$(tail -n 1 response)" = '3001 probe'
cp /run/10.0.0.1/root/probe.secret .
test "$(call orders $(new_token probe))" = Unauthorized

# The provider sees the caller's address, and not Caddy's.
curl -sS --interface 10.0.0.3 -u probe:wrong -d grant_type=client_credentials $issuer/oauth/token | grep invalid_client
await 'grep address=10.0.0.3 /run/10.0.0.1/run/cpctl-provider.log'

# 3. A person logs in, and stays logged in through an upgrade. The uploaded backup matches the exported key.
ssh root@10.0.0.1 cpctl client create app -t acme --redirect-uri $issuer/done --set first_party=true --set require_pkce=false \
	--grant-type authorization_code --grant-type refresh_token --scope openid --scope offline_access \
	--add=audience=https://{orders,search}.acme.example --secret-out - --wait >app.secret
await 'grep ready: sso.log'
callback=$(curl -sSL -b cookies -o /dev/null -w '%{url_effective}' \
	"$issuer/authorize?client_id=app&response_type=code&scope=openid+offline_access&redirect_uri=$issuer/done&login_hint=ana")
as_app() { curl -sS --fail-with-body -u "app:$(cat app.secret)" "$@" $issuer/oauth/token; }
as_app -d grant_type=authorization_code -d redirect_uri=$issuer/done -d "$(grep -o 'code=[^&]*' <<<$callback)" >person.json
{upgrade}
token=$(as_app -d grant_type=refresh_token -d refresh_token=$(jq -r .refresh_token person.json) | jq -er .access_token)
test "$(call orders $token), $(call search $token)" = '3002 corp|dev|ana, 3003 corp|dev|ana'
await 'ssh root@10.0.0.1 "cpctl snapshot verify \$(ls /var/lib/cpctl-backup/remote/*.tgz | tail -n 1) --cluster-key-file /root/prod.key --require-authentic"'

# 4. Grow the cluster, and then stop the first node. No request fails meanwhile.
(
	set +x
	until [ -e enough ]; do
		call ledger "$(new_token probe)" 2>&1 || true
		echo
		sleep 0.05
	done
) >responses &
requests=$!
await 'test -s responses'
{grow}
ssh root@10.0.0.1 systemctl stop cpctl
ssh root@10.0.0.2 cpctl tenant update acme --display-name Acme
sent=$(wc -l <responses)
await 'test $(wc -l <responses) -gt $((sent + 1))'
touch enough
wait $requests
test "$(sort -u responses)" = '3001 probe'

# 5. The mirror and the gate remember the new nodes.
ssh root@10.0.0.1 systemctl restart cpctl-mirror cpctl-gate
token=$(new_token probe)
ssh root@10.0.0.2 cpctl client disable probe -t acme
await 'test "$(call ledger $token)" = Unauthorized && ! new_token probe'
`

// TestProductionGuideGrowsOneHost follows the guide with a real Caddy, from one host to three nodes.
func TestProductionGuideGrowsOneHost(t *testing.T) {
	long.Test(t)
	t.Parallel()
	need(t, "caddy")
	check := manualBlock(t, productionGuide, "One host", "client create")
	setUp, _, _ := strings.Cut(productionCommands(t, "One host"), check)
	setUp = strings.Replace(setUp, "https://sso.acme.example", "http://127.0.0.1:9090/sso", 1)
	runOnChroots(t, strings.NewReplacer(
		"{set up}", prepareHost+onHost(setUp),
		"{call an API}", onHost(check),
		"{upgrade}", onHost(productionCommands(t, "Upgrade the host")),
		"{grow}", productionCommands(t, "Grow to three nodes"),
	).Replace(oneHostScript))
}
