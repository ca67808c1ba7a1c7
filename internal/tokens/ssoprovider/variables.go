package ssoprovider

// SecretVariables returns the names of the environment variables that hold the upstreams' secrets.
func (p *Provider) SecretVariables() (names []string) {
	for _, u := range p.sso.upstreams() {
		if name := u.ClientSecret.env; name != "" {
			names = append(names, name)
		}
	}
	return names
}
