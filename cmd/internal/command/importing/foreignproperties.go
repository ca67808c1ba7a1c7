package importing

import (
	"encoding/json"
	"strings"

	"github.com/cpctl/cpctl/internal/base/lazy"
)

var (
	// springFile matches the names of the properties files that Spring loads.
	springFile = lazy.Regexp(`(?:^|/)application[\w.-]*\.properties$`)
	// springServerProperty recognizes those that configure an authorization server. Any other
	// application's files are ignored, unless the user names them.
	springServerProperty = lazy.Regexp(`(?im)^\s*spring\.security\.oauth2\.authorization[-_]?server\.`)
	// springAssignment recognizes Spring's properties or environment variables in a file of any name.
	springAssignment = lazy.Regexp(`(?im)^(?:export +)?spring[._]security[._][^\s:=]+ *=`)

	propertyLine = lazy.Regexp(`^(export +)?((?:\\.|[^\s:=\\])+)\s*[:=]?\s*(.*)`)
	// propertyEscape matches an escape sequence. It keeps \u sequences together, because a character may need two.
	propertyEscape = lazy.Regexp(`(?:\\u[0-9A-Fa-f]{4})+|\\.`)
)

// parseProperties converts a Java properties file, or a file of environment variables, to objects of
// strings. As in Spring, the line "#---" starts another document.
func parseProperties(content []byte) (documents []json.RawMessage) {
	properties := map[string]string{}
	endDocument := func() {
		if len(properties) > 0 {
			document, _ := json.Marshal(properties) // cannot fail for strings
			documents = append(documents, document)
		}
		clear(properties)
	}

	var joined strings.Builder // the lines so far of one property
	for line := range strings.SplitSeq(string(content)+"\n", "\n") {
		line = strings.TrimLeft(line, " \t\f")
		if joined.Len() == 0 && strings.IndexAny(line, "#!") == 0 {
			if strings.TrimSpace(line[1:]) == "---" {
				endDocument()
			}
			continue
		}
		if backslashes := len(line) - len(strings.TrimRight(line, `\`)); backslashes%2 == 1 {
			joined.WriteString(line[:len(line)-1])
			continue
		}

		match := propertyLine().FindStringSubmatch(joined.String() + line)
		joined.Reset()
		switch {
		case match == nil:
			continue
		case strings.HasPrefix(match[2], "SPRING_"):
			properties[match[2]] = unquote(strings.TrimSpace(match[3]))
		default:
			properties[unescapeProperty(match[2])] = unescapeProperty(match[3])
		}
	}
	endDocument()
	return documents
}

// unquote removes the quotes around the value of an environment variable.
func unquote(value string) string {
	if last := len(value) - 1; last > 0 && value[0] == value[last] && strings.ContainsAny(value[:1], `"'`) {
		return value[1:last]
	}
	return value
}

func unescapeProperty(s string) string {
	return propertyEscape().ReplaceAllStringFunc(s, func(escape string) string {
		plain := escape[1:]
		if strings.ContainsAny(plain[:1], "tnrfu") {
			_ = json.Unmarshal([]byte(`"`+escape+`"`), &plain) // JSON has the same escape sequences
		}
		return plain
	})
}
