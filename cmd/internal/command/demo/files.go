//go:build linux || darwin

package demo

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// arrival is a change that has appeared in the published file of a node or the mirror.
type arrival struct {
	node     string
	revision uint64
	took     time.Duration // time from the leader accepting the change until the file was written
	line     string        // first new line in the file
}

// poll returns an arrival for each process whose client file has changed since the last poll.
func (d *demoCluster) poll() (arrivals []arrival) {
	for _, n := range d.processes() {
		text, err := os.ReadFile(n.clientFile())
		if err != nil || bytes.Equal(text, n.published) {
			continue // unchanged, or deleted
		}
		info, err := os.Stat(n.clientFile())
		if err != nil {
			continue
		}
		var client struct {
			Revision  uint64
			UpdatedAt time.Time `json:"updated_at"`
		}
		json.Unmarshal(text, &client) // published files are valid JSON

		took := max(0, info.ModTime().Sub(client.UpdatedAt)) // file times can lag by a clock tick
		arrivals = append(arrivals, arrival{n.name, client.Revision, took, firstNewLine(n.published, text)})
		n.published = text
	}
	return arrivals
}

// firstNewLine compares two versions of a file and returns the first line that only the new version
// has.
func firstNewLine(before, after []byte) string {
	old := map[string]bool{}
	for line := range bytes.Lines(before) {
		old[trimLine(line)] = true
	}
	for line := range bytes.Lines(after) {
		if s := trimLine(line); !old[s] {
			return s
		}
	}
	return ""
}

// trimLine strips the indentation and trailing comma from a line of JSON.
func trimLine(line []byte) string { return strings.TrimSuffix(strings.TrimSpace(string(line)), ",") }

// compareFiles returns the number of files that each node has published, or an error that names a file that differs.
func compareFiles(nodes []*demoNode) (int, error) {
	first, err := nodes[0].publishedFiles()
	if err != nil {
		return 0, err
	}
	for _, n := range nodes[1:] {
		files, err := n.publishedFiles()
		if err != nil {
			return 0, err
		}
		for _, path := range slices.Concat(slices.Sorted(maps.Keys(first)), slices.Sorted(maps.Keys(files))) {
			want, inFirst := first[path]
			if got, inOther := files[path]; inFirst != inOther || got != want {
				return 0, fmt.Errorf("%s and %s differ in the file %s", nodes[0].name, n.name, path)
			}
		}
	}
	return len(first), nil
}

// publishedFiles returns the contents of the node's published files by their paths. It omits .applied,
// which describes the node's own writes.
func (n *demoNode) publishedFiles() (map[string]string, error) {
	files, dir := map[string]string{}, os.DirFS(filepath.Join(n.dir, "data"))
	err := fs.WalkDir(dir, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path == ".applied" {
			return err
		}
		content, err := fs.ReadFile(dir, path)
		files[path] = string(content)
		return err
	})
	return files, err
}
