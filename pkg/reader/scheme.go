package reader

import (
	"slices"
	"strings"
)

var (
	// browserSchemes are handled by browsers or by standard programs. No client may use them.
	browserSchemes = []string{
		"http", "https", "about", "android-app", "blob", "cid", "content", "data", "file", "filesystem",
		"ftp", "geo", "imap", "intent", "irc", "jar", "javascript", "ldap", "mailto", "market", "mid",
		"mms", "news", "nntp", "resource", "rtsp", "sftp", "sip", "sips", "sms", "smsto", "ssh", "tel",
		"telnet", "urn", "vbscript", "view-source", "webcal", "ws", "wss", "xmpp",
	}

	// systemSchemes start a program or open a network share on Windows, macOS, iOS or Linux. An item
	// that ends in "-" or "." is a prefix.
	systemSchemes = []string{
		"ms-", "microsoft-edge", "microsoft-edge-", "microsoft.windows.", "search", "search-ms", "shell",
		"hcp", "its", "mk", "mhtml", "res",

		"x-apple-", "x-apple.", "x-man-page", "applescript", "shortcuts", "workflow", "help", "prefs",
		"app-prefs", "itms", "itms-", "itmss", "facetime", "facetime-", "callto", "telprompt",

		"apt", "appstream", "man", "info", "ghelp", "jnlp", "jnlps",

		"smb", "cifs", "afp", "nfs", "dav", "davs", "webdav", "webdavs", "ftps", "ldaps", "vnc", "rdp",
	}

	// brokerSchemes match a prefix above, but are how Windows returns a login to an app.
	brokerSchemes = []string{"ms-app", "ms-appx-web"}
)

// IsAppScheme reports whether an unverified client may use a custom URI scheme, such as
// "com.example.app", in its redirect URIs. It returns false for http and https, and for the known
// schemes that a browser or an operating system handles, such as javascript and ms-msdt.
func IsAppScheme(scheme string) bool {
	scheme = strings.ToLower(scheme)
	isSystem := slices.ContainsFunc(systemSchemes, func(s string) bool {
		isPrefix := strings.HasSuffix(s, "-") || strings.HasSuffix(s, ".")
		return scheme == s || (isPrefix && strings.HasPrefix(scheme, s))
	})
	if isSystem {
		return slices.Contains(brokerSchemes, scheme)
	}
	return scheme != "" && !slices.Contains(browserSchemes, scheme)
}
