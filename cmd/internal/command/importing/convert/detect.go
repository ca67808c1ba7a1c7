package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/pkg/store"
)

// A format is detected by scoring the top-level fields of the clients against its rules.
const (
	// fieldPoints is awarded for a known field, and again if that field is the client ID.
	fieldPoints = 10
	// spellingPoints is added if the field is spelled exactly as in the rules.
	spellingPoints = 1
	// minScore is the score that a format must exceed.
	minScore = 0.55
)

// detectFormat selects the format with the best score. A tie goes to the format that the user
// specified, or else to a preferred one. An export without clients, such as an empty last page, is
// scored by the clients of all files.
func (e *export) detectFormat(specified string, preferred []*format, allClients []any) error {
	clients := e.clients
	if len(clients) == 0 {
		clients = allClients
	}

	best := minScore
	for _, f := range formats() {
		pathFits := e.clientPath == "" || e.clientPath == "clients" || slices.Contains(f.ClientPaths, e.clientPath)
		switch score := f.client.score(objects(clients), f.Name == specified); {
		case score < best || !pathFits:
			continue
		case score > best || f.Name == specified:
			e.format, e.runnerUp, best = f, nil, score
		case e.format == nil || specified != "" || slices.Contains(preferred, e.format):
			continue
		case slices.Contains(preferred, f):
			e.format, e.runnerUp = f, nil
		default:
			e.runnerUp = cmp.Or(e.runnerUp, f)
		}
	}

	if e.format == nil {
		first, _ := clients[0].(map[string]any)
		return store.Errorf(store.CodeInvalid, "cannot detect the format of a client with the fields %.200s", strings.Join(sortedKeys(first), ", ")).
			WithHint(ExportHint)
	}
	if specified != "" && e.format.Name != specified {
		return store.Errorf(store.CodeInvalid, "the input is not in the format %s: its fields are those of %s", specified, e.format.Title).
			WithHint("specify the format %s, or remove the fields that only it has", e.format.Name)
	}
	return nil
}

// looksLikeClient reports whether a document scores high enough in any format.
func looksLikeClient(fields map[string]any) bool {
	return slices.ContainsFunc(formats(), func(f *format) bool {
		return f.client.score([]map[string]any{fields}, false) > minScore
	})
}

// score returns roughly the fraction of the clients' fields that have rules.
func (s *ruleSet) score(clients []map[string]any, specified bool) float64 {
	points, possible := 0, 0
	for _, client := range clients {
		possible += fieldPoints * (len(client) + 1)
		for name := range client {
			isID := s.ids[normalize(name)]
			if s.topLevel[normalize(name)] {
				points += fieldPoints
			}
			if s.spellings[name] {
				points += spellingPoints
			}
			if isID {
				points += fieldPoints
			}
			if isID && specified && s.spellings[name] {
				points += fieldPoints + spellingPoints // outweighs one stray field of another format
			}
		}
	}
	return float64(points) / float64(max(possible, 1))
}
