//go:build integration

package sequence

import "os"

// objectSteps create, change and delete tenants, clients and scopes.
var objectSteps = []step{
	{"tenant create", weights{undo: 6, access: 4}, (*world).createTenant},
	{"tenant update", weights{undo: 2, access: 2, logins: 2}, func(w *world) bool {
		name := w.unique("Name")
		change := pick(w, "--display-name "+name, `--set login={"upstream":"corp","allow":[{"groups":"`+name+`"}]}`, "--set login=null")
		ok := w.needTenant() && w.write("tenant update %s %s", w.tenant, change).ok()
		w.tryLookalikeInTenant()
		return ok
	}},
	{"tenant suspend or resume", weights{secrets: 1, registration: 2, logins: 1}, func(w *world) bool {
		state := "suspended"
		if w.now.tenants[w.tenant].State == state {
			state = "active"
		}
		return w.needTenant() && w.write("tenant update %s --state %s", w.tenant, state).ok()
	}},
	{"tenant delete", weights{secrets: 1, keys: 2, undo: 1, access: 2, registration: 1, mirrors: 1, logins: 1}, (*world).deleteTenant},
	{"tenant delete and create", weights{secrets: 1, keys: 1, undo: 2, access: 3, mirrors: 2, logins: 1}, func(w *world) bool {
		return w.deleteTenant() && w.createTenant()
	}},

	{"client create", weights{secrets: 2, undo: 4}, func(w *world) bool {
		return w.needTenant() && w.createClient()
	}},
	{"client update", weights{secrets: 1, undo: 4, access: 1, registration: 1}, func(w *world) bool {
		change := pick(w, "--name "+w.unique("Name"), "--label team=a", "--label team-", "--add scopes=orders", "--add scopes=email")
		ok := w.needClient() && w.write("client update %s -t %s %s", w.client, w.tenant, change).ok()
		w.tryLookalikeInClient()
		return ok
	}},
	{"client public or confidential", weights{secrets: 1, undo: 1}, func(w *world) bool {
		kind := "--public"
		if w.now.clients[w.ref()].AuthMethod == "none" {
			kind = "--confidential"
		}
		return w.needClient() && w.write("client update %s -t %s %s", w.client, w.tenant, kind).ok()
	}},
	{"client disable or enable", weights{secrets: 1, undo: 1, registration: 3, logins: 3}, func(w *world) bool {
		if !w.needClient() {
			return false
		}
		verb := "enable"
		if w.now.clients[w.ref()].Enabled {
			verb = "disable"
		}
		return w.write("client %s %s -t %s", verb, w.client, w.tenant).ok()
	}},
	{"client delete", weights{secrets: 3, undo: 4, access: 1, registration: 3, logins: 1}, func(w *world) bool {
		return w.needClient() && w.write("client delete %s -t %s --yes", w.client, w.tenant).ok()
	}},
	{"client get, delete and create -f", weights{undo: 1, registration: 1}, func(w *world) bool {
		if !w.needClient() {
			return false
		}
		document := w.read("client get %s -t %s -o yaml", w.client, w.tenant)
		file := w.capture("client")
		w.must(os.WriteFile(w.expand(file), []byte(document.stdout), 0o600))
		return w.write("client delete %s -t %s --yes", w.client, w.tenant).ok() && w.writeWithSecret("client create -f %s", file).ok()
	}},

	{"scope create", weights{undo: 2}, func(w *world) bool {
		return w.needTenant() && w.write("scope create orders -t %s", w.tenant).ok()
	}},
	{"scope update", weights{undo: 1}, func(w *world) bool {
		return w.needTenant() && w.write("scope update %s -t %s --description %s", pick(w, "orders", "email"), w.tenant, w.unique("Text")).ok()
	}},
	{"scope delete", weights{undo: 2}, func(w *world) bool {
		return w.needTenant() && w.write("scope delete %s -t %s --yes --mode %s", pick(w, "orders", "email"), w.tenant, pick(w, "detach", "restrict")).ok()
	}},
}

// ref returns the client that the current step acts on.
func (w *world) ref() clientRef { return clientRef{w.tenant, w.expand(w.client)} }

// needTenant creates the tenant that the current step acts on, if it does not exist.
func (w *world) needTenant() bool {
	_, exists := w.now.tenants[w.tenant]
	return exists || w.createTenant()
}

// needClient creates or registers the client that the current step acts on, if it does not
// exist.
func (w *world) needClient() bool {
	if _, exists := w.now.clients[w.ref()]; exists {
		return true
	}
	// The step's own choices must not depend on whether the client had to be created.
	defer func(choices int) { w.move.choices = choices }(w.move.choices)
	return w.needTenant() && w.createClient()
}

func (w *world) createTenant() bool {
	return w.write("tenant create %s --issuer https://%[1]s.example --set key_policy.alg=ES256 --set registration=open "+
		`--set registration_scopes=["openid","profile"]`, w.tenant).ok()
}

func (w *world) deleteTenant() bool {
	return w.needTenant() && w.write("tenant delete %s --yes", w.tenant).ok()
}

func (w *world) createClient() bool {
	if w.move.client == selfRegistered {
		return w.register("")
	}
	return w.writeWithSecret("client create %s -t %s --confidential --redirect-uri https://app.example/cb", w.client, w.tenant).ok()
}
