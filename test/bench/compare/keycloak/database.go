package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// Keycloak takes far longer to create a thousand realms than to be measured with them. So it creates one, and the
// rows that this adds to its database are copied, with other names and IDs.

// oldRealm is the name of the template for 0, and otherwise of one of its copies.
func oldRealm(i int) string { return fmt.Sprintf("old-%05d", i) }

var uuids = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// prepareDatabase returns a directory in cache that holds a database with count realms besides master.
func prepareDatabase(cache string, count int) (string, error) {
	template, err := prepareOnce(filepath.Join(cache, "template"), createTemplate)
	if err != nil {
		return "", err
	}
	return prepareOnce(filepath.Join(cache, strconv.Itoa(count)), func(dir string) error {
		if err := os.CopyFS(dir, os.DirFS(template)); err != nil {
			return err
		}
		return copyRealm(dir, count-1)
	})
}

// prepareOnce fills the directory dir with prepare, unless an earlier run has completed that.
func prepareOnce(dir string, prepare func(dir string) error) (string, error) {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return dir, err
	}
	log.Printf("preparing %s", dir)
	partial := dir + ".partial"
	if err := errors.Join(os.RemoveAll(partial), os.MkdirAll(partial, 0o700)); err != nil {
		return "", err
	}
	if err := prepare(partial); err != nil {
		return "", err
	}
	return dir, os.Rename(partial, dir)
}

// createTemplate creates a database with one realm, and dumps it before and after that realm's creation.
func createTemplate(dir string) error {
	for _, dump := range []string{"before.sql", "after.sql"} {
		r, err := startRealms(dir)
		if err == nil && dump == "after.sql" {
			err = cmp.Or(r.logIn(), r.create(oldRealm(0)))
		}
		r.stop()
		if err != nil {
			return err
		}
		if err := h2(dir, "Script", "-script", filepath.Join(dir, dump), "-options", "SIMPLE"); err != nil {
			return err
		}
	}
	return nil
}

// copyRealm adds count copies of the template's realm to the database in dir.
func copyRealm(dir string, count int) error {
	before, errBefore := os.ReadFile(filepath.Join(dir, "before.sql"))
	after, errAfter := os.ReadFile(filepath.Join(dir, "after.sql"))
	if err := errors.Join(errBefore, errAfter); err != nil {
		return err
	}

	script := []byte("SET REFERENTIAL_INTEGRITY FALSE;\n") // the rows are in the order of their tables
	for line := range strings.Lines(string(after)) {
		insert, row, isRow := strings.Cut(strings.TrimSuffix(line, ";\n"), " VALUES")
		if !isRow || strings.Contains(insert, "_SESSION") { // the admin's login is no part of the realm
			continue
		}
		var newIDs []string
		for _, id := range uuids.FindAllString(row, -1) {
			if !bytes.Contains(before, []byte(id)) {
				newIDs = append(newIDs, id)
			}
		}
		if len(newIDs) == 0 {
			continue
		}
		for i := 1; i <= count; i++ {
			copied := strings.ReplaceAll(row, oldRealm(0), oldRealm(i))
			for _, id := range newIDs {
				copied = strings.ReplaceAll(copied, id, fmt.Sprintf("%s%08x", id[:len(id)-8], i))
			}
			script = fmt.Appendf(script, "%s VALUES%s;\n", insert, copied)
		}
	}
	script = append(script, "SET REFERENTIAL_INTEGRITY TRUE;\nANALYZE;\nSHUTDOWN COMPACT;\n"...)

	file := filepath.Join(dir, "copies.sql")
	if err := os.WriteFile(file, script, 0o600); err != nil {
		return err
	}
	defer os.Remove(file)
	return h2(dir, "RunScript", "-script", file)
}

// h2 runs a tool of Keycloak's embedded database on the database in dir.
func h2(dir, tool string, args ...string) error {
	jars, _ := filepath.Glob(filepath.Join(*keycloakDir, "lib/lib/main/com.h2database.h2-*.jar"))
	if len(jars) != 1 {
		return fmt.Errorf("%s has %d libraries of H2, want 1", *keycloakDir, len(jars))
	}
	command := []string{"-cp", jars[0], "org.h2.tools." + tool, "-url", databaseURL(dir), "-user", "sa", "-password", fixedSecret}
	_, err := nodes.Timed(exec.Command("java", append(command, args...)...))
	return err
}
