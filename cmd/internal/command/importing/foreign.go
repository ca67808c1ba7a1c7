package importing

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/cli/console"
	"github.com/cpctl/cpctl/cmd/internal/manifest"
	"github.com/cpctl/cpctl/cmd/internal/output"
)

// foreignFile is a JSON, YAML or properties file from another program.
type foreignFile struct {
	Name string
	// Optional is true if the file was found in a directory or a Kubernetes resource, rather than
	// named by the user.
	Optional  bool
	Documents []json.RawMessage
}

// foreignOptions configures [readForeign].
type foreignOptions struct {
	// Placeholders accepts a template whose placeholders are values, by reading them as strings.
	Placeholders bool
	// Skip matches the paths to ignore in a directory.
	Skip *regexp.Regexp
	// Hint is the hint for a file in another language.
	Hint string
}

// otherLanguages has the extensions of other files that commonly define clients.
var otherLanguages = []string{".cs", ".csv", ".hcl", ".java", ".kt", ".sql", ".tf", ".toml", ".xml"}

// readForeign reads a file from another program, or the JSON, YAML and Spring files in a directory
// tree. It also returns the files embedded in Kubernetes ConfigMaps and Secrets.
func readForeign(e *cli.Env, path string, options foreignOptions) ([]foreignFile, error) {
	st, err := os.Stat(path)
	isDirectory := path != "-" && err == nil && st.IsDir() // other errors are reported when the file is read
	files := []string{path}
	if isDirectory {
		if files, err = listForeign(path, options.Skip); err != nil {
			return nil, err
		}
	}

	r := &foreignReader{options: options, splitter: manifest.NewSplitter()}
	size := 0
	for _, file := range files {
		b, err := e.ReadText(file, manifest.MaxInput)
		if err != nil {
			return nil, err
		}
		if size += len(b); size > manifest.MaxInput {
			return nil, cli.Usagef("the files in %s exceed %s in total", path, output.Size(manifest.MaxInput))
		}

		name := cli.InputName(file)
		parsed, err := r.parse(name, b, isDirectory)
		if err != nil {
			return nil, err
		}
		for _, doc := range parsed {
			if err := r.parseEmbedded(name, doc); err != nil {
				return nil, err
			}
		}
	}
	if !slices.ContainsFunc(r.files, func(f foreignFile) bool { return len(f.Documents) > 0 }) {
		if isDirectory {
			return nil, manifest.NoDocumentsIn(path)
		}
		return nil, cli.Usagef("%s is empty", cli.InputName(path))
	}
	return r.files, nil
}

// listForeign returns the JSON, YAML and Spring files in a directory tree, except for those that skip matches.
func listForeign(dir string, skip *regexp.Regexp) ([]string, error) {
	files, others, err := manifest.ListFiles(dir)
	for _, name := range others {
		if !springFile().MatchString(name) {
			continue
		}
		if content, _ := cli.ReadExisting(name, manifest.MaxInput); springServerProperty().Match(content) { // an unreadable file is ignored
			files = append(files, name)
		}
	}
	return slices.DeleteFunc(files, func(name string) bool { return skip != nil && skip.MatchString(name) }), err
}

// foreignReader collects the files for one call of [readForeign].
type foreignReader struct {
	options  foreignOptions
	splitter manifest.Splitter
	files    []foreignFile
}

// parse adds a file and returns its documents.
func (r *foreignReader) parse(name string, content []byte, optional bool) ([]json.RawMessage, error) {
	content = manifest.PlainText(content)
	if strings.HasSuffix(name, ".properties") || springAssignment().Match(content) {
		r.files = append(r.files, foreignFile{Name: name, Optional: optional, Documents: parseProperties(content)})
		return nil, nil // properties embed no files
	}

	if err := r.splitter.CheckSize(name, content); err != nil {
		return nil, err
	}

	// YAML would silently read an unquoted ##NAME## as a comment, so the quoted version is tried first.
	versions := [][]byte{quotePlaceholders(content, hashKeyword()), content}
	if r.options.Placeholders {
		versions = slices.Insert(versions, 0, quotePlaceholders(content, anyPlaceholder()))
	}

	var faults []cli.Fault
	for _, version := range slices.CompactFunc(versions, bytes.Equal) {
		var values []json.RawMessage
		if values, faults = r.splitter.Split(name, version); len(faults) > 0 {
			continue
		}
		r.files = append(r.files, foreignFile{Name: name, Optional: optional, Documents: values})
		return values, nil
	}

	if slices.Contains(otherLanguages, filepath.Ext(name)) {
		return nil, cli.Usagef("%s is not a JSON, YAML or properties file", name).WithHint("%s", r.options.Hint)
	}
	if err := templateError(name, content, r.options.Placeholders); err != nil {
		return nil, err
	}
	return nil, cli.FaultsError(console.CodeUsage, faults)
}

// kubernetesResource has the fields of a ConfigMap, a Secret or a list of them.
type kubernetesResource struct {
	Kind       string
	Data       map[string]string
	StringData map[string]string
	Items      []kubernetesResource
}

// parseEmbedded adds the configuration files inside a document, if it is a ConfigMap or a Secret.
func (r *foreignReader) parseEmbedded(name string, doc json.RawMessage) error {
	var top kubernetesResource
	_ = json.Unmarshal(doc, &top) // other documents may use these names for other types

	for _, resource := range append(top.Items, top) {
		if resource.Kind != "ConfigMap" && resource.Kind != "Secret" {
			continue
		}
		files := map[string]string{}
		for key, content := range resource.Data {
			if decoded, err := base64.StdEncoding.DecodeString(content); err == nil && resource.Kind == "Secret" {
				content = string(decoded)
			}
			files[key] = content
		}
		maps.Copy(files, resource.StringData)

		for _, key := range slices.Sorted(maps.Keys(files)) {
			// The name can have a further extension, as in config.yaml.tmpl.
			isJSONOrYAML := slices.ContainsFunc(cli.ManifestEndings, func(ending string) bool { return strings.Contains(key, ending) })
			isSpringServer := springFile().MatchString(key) && springServerProperty().MatchString(files[key])
			if !isJSONOrYAML && !isSpringServer {
				continue
			}
			if _, err := r.parse(name+"/"+key, []byte(files[key]), true); err != nil {
				return err
			}
		}
	}
	return nil
}
