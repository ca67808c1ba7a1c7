package store

import (
	"net/url"
	"reflect"
)

// checkRequested validates dependencies between fields. These rules apply only to requests, so a
// stored client that breaks one stays readable. current is the stored client, or nil. A rule is
// skipped if the request does not change the fields that the rule covers.
func (c *Client) checkRequested(current *Client, errs *fieldErrors) {
	before := current
	if before == nil {
		before = &Client{}
	}

	// 1. OpenID Connect Core 1.0 section 8.1: pairwise subjects are computed from one host.
	same := c.SubjectType == before.SubjectType &&
		c.SectorIdentifierURI == before.SectorIdentifierURI &&
		reflect.DeepEqual(c.RedirectURIs, before.RedirectURIs)
	lacksSector := c.SubjectType == "pairwise" && c.SectorIdentifierURI == ""
	if !same && lacksSector && severalHosts(c.RedirectURIs) {
		errs.add("sector_identifier_uri",
			`is required when subject_type is "pairwise" and redirect_uris use more than one host`)
	}

	// 2. Content encryption (_enc) requires a key management algorithm (_alg). See OpenID Connect
	// Dynamic Client Registration section 2, RFC 9701 and JARM.
	stored := before.encryptions()
	for i, x := range c.encryptions() {
		lacksAlg := x.enc != "" && x.alg == ""
		if x != stored[i] && lacksAlg {
			errs.add(x.name+"_enc", "requires %s_alg", x.name)
		}
	}

	// 3. CIBA section 4: in ping and push mode, the server notifies the client after the login.
	mode, endpoint := c.BackchannelTokenDeliveryMode, c.BackchannelClientNotificationEndpoint
	same = mode == before.BackchannelTokenDeliveryMode && endpoint == before.BackchannelClientNotificationEndpoint
	needsEndpoint := mode == "ping" || mode == "push"
	lacksEndpoint := needsEndpoint && endpoint == ""
	if !same && lacksEndpoint {
		errs.add("backchannel_client_notification_endpoint", "is required when backchannel_token_delivery_mode is %s",
			quote(mode))
	}

	c.Workload.checkRequested(errs)
	checkRequestedSettings(c.Settings, before.Settings, errs)
}

// encryption holds the values of a client's fields <name>_alg and <name>_enc.
type encryption struct{ name, alg, enc string }

func (c *Client) encryptions() [5]encryption {
	return [...]encryption{
		{"id_token_encrypted_response", c.IDTokenEncryptedResponseAlg, c.IDTokenEncryptedResponseEnc},
		{"userinfo_encrypted_response", c.UserinfoEncryptedResponseAlg, c.UserinfoEncryptedResponseEnc},
		{"request_object_encryption", c.RequestObjectEncryptionAlg, c.RequestObjectEncryptionEnc},
		{"introspection_encrypted_response", c.IntrospectionEncryptedResponseAlg, c.IntrospectionEncryptedResponseEnc},
		{"authorization_encrypted_response", c.AuthorizationEncryptedResponseAlg, c.AuthorizationEncryptedResponseEnc},
	}
}

// checkRequested applies the rules that hold only for requests; see Client.checkRequested.
func (t *Tenant) checkRequested(current *Tenant, errs *fieldErrors) {
	before := current
	if before == nil {
		before = &Tenant{}
	}
	checkRequestedSettings(t.Settings, before.Settings, errs)
}

// severalHosts reports whether the URLs have more than one distinct host.
func severalHosts(addresses []string) bool {
	hosts := map[string]bool{}
	for _, address := range addresses {
		u, err := url.Parse(address)
		if err == nil {
			hosts[u.Hostname()] = true
		}
	}
	return len(hosts) > 1
}
