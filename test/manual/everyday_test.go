//go:build integration

package manual_test

// everydaySetup creates the tenants that docs/reference/everyday.md assumes.
const everydaySetup = `
cpctl tenant create globex --label plan=free --issuer https://globex.staging.example
cpctl tenant create hooli
cpctl tenant update acme --issuer https://acme.staging.example
cpctl tenant update acme globex --set 'login={"upstream": "corp", "allow": [{"groups": "eng"}]}'
cpctl scope create billing:write -t acme
cpctl tenant update acme --add 'login.restrict={"scope": "billing:write", "allow": [{"groups": "finance"}]}'
cpctl client create acme/batch --grant-type client_credentials --scope billing:write
cpctl client create acme/shop globex/shop --public --redirect-uri https://old.example/cb
`

// everydayVerification checks the result of each task on that page.
const everydayVerification = `
finds() { found=$(cpctl $1 --field-selector "$2" -o name | xargs); echo "$2 finds: $found"; test "$found" = "$3"; }
finds 'tenant list' token_policy.access_token_ttl=5m tenant/globex
finds 'client list -A' 'redirect_uris=*new.example*' 'client/acme/shop client/globex/shop client/initech/shop'
finds 'scope list -t acme' 'name=*:write' scope/acme/invoices:write
finds 'tenant list' 'login.restrict=*invoices:write*' 'tenant/acme tenant/initech'
finds 'tenant list' issuer=https://initech.staging.example tenant/initech
finds 'tenant list' issuer=https://login.acme.example tenant/acme
finds 'tenant list' 'login.deny=*7f3a9c*,session_revocations,state=active' 'tenant/acme tenant/globex tenant/initech'
cpctl client verify-secret initech/batch <secrets/initech/batch.secret
test "$(grep ^slug: globex.yaml)" = 'slug: globex'
`
