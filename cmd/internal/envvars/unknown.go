package envvars

import (
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
)

// LogUnknown logs one warning if the environment has CPCTL_ variables that are not settings. It suggests
// replacements among the global flags and the given ones, which are those of the running command.
func LogUnknown(log *slog.Logger, flags []string) {
	logUnknown(log, os.Environ(), names(slices.Concat(GlobalFlags, flags), Name), nil)
}

// LogUnknownToProvider is like [LogUnknown] for cpctl-provider. It also accepts the variables in secrets, which
// the upstreams read.
func LogUnknownToProvider(log *slog.Logger, secrets []string) {
	logUnknown(log, os.Environ(), names(ProviderFlags, ProviderName), secrets)
}

// logUnknown never logs a value, which may be a secret. Nor does it call a variable ignored, because a child
// process such as --backup-exec may read it.
func logUnknown(log *slog.Logger, environ, candidates, accepted []string) {
	var unknown []string
	for _, name := range without(unknownNames(environ), accepted) {
		if near := nearest(name, candidates); near != nil {
			name += " (did you mean " + strings.Join(near, " or ") + "?)"
		}
		unknown = append(unknown, name)
	}
	if unknown != nil {
		slices.Sort(unknown)
		log.Warn("these environment variables are not settings", "variables", strings.Join(unknown, ", "))
	}
}

// unknownNames returns the CPCTL_ variables that have a value, and that no program reads.
func unknownNames(environ []string) (unknown []string) {
	known := settings()
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if !strings.HasPrefix(name, prefix) || value == "" {
			continue
		}
		if !slices.Contains(known, name) && !strings.HasPrefix(name, testPrefix) && !isServiceLink(entry) {
			unknown = append(unknown, name)
		}
	}
	return unknown
}

// testPrefix begins the variables of cpctl's own tests, which the servers under test inherit.
const testPrefix = "CPCTL_TEST_"

// isServiceLink reports whether NAME=VALUE is one of the variables that Kubernetes sets for each service. They
// begin with the service's name, such as cpctl or cpctl-provider.
func isServiceLink(entry string) bool {
	const pattern = `^\w+_(SERVICE_HOST=|SERVICE_PORT(_\w+)?=|PORT=(tcp|udp|sctp)://|PORT_\d+_(TCP|UDP|SCTP)(_\w+)?=)`
	return regexp.MustCompile(pattern).MatchString(entry)
}

// nearest returns the candidates that are most similar to name, or nil if none is similar.
func nearest(name string, candidates []string) (near []string) {
	best := 1
	for _, candidate := range candidates {
		switch score := similarity(withoutPrefix(name), withoutPrefix(candidate)); {
		case score > best:
			near, best = []string{candidate}, score
		case score == best:
			near = append(near, candidate)
		}
	}
	return near
}

func withoutPrefix(name string) string {
	return strings.TrimPrefix(strings.TrimPrefix(name, providerPrefix), prefix)
}

// similarity counts the characters that two names share at their start and their end, and returns 0 if those
// are too few. Unlike an edit distance, this also relates names that differ by a whole word, such as JOIN_ADDR
// and JOIN.
func similarity(name, candidate string) int {
	name, candidate = strings.ReplaceAll(name, "_", ""), strings.ReplaceAll(candidate, "_", "")
	shorter := min(len(name), len(candidate))
	start, end := 0, 0
	for start < shorter && name[start] == candidate[start] {
		start++
	}
	for start+end < shorter && name[len(name)-1-end] == candidate[len(candidate)-1-end] {
		end++
	}

	switch shared := start + end; {
	case shared < 3, 2*shared < shorter:
		return 0
	case shared == len(candidate): // REDIS_URL is nearer to REDIS than to REDIS_PASSWORD_FILE
		return shared + 1
	default:
		return shared
	}
}
