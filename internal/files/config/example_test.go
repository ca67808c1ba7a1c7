package config_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/cpctl/cpctl/internal/files/config"
)

// Update modifies the config file under a lock that excludes other processes.
func ExampleUpdate() {
	dir, err := os.MkdirTemp("", "cpctl-example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "contexts.yaml")

	err = config.Update(context.Background(), path, func(f *config.File) error {
		f.Put(config.Context{Name: "staging", Servers: []string{"cp1.staging.example:7700"}, Tenant: "acme"})
		f.Current = "staging"
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}

	file, err := config.Read(path)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(file.Current, file.Find("staging").Servers)
	// Output: staging [cp1.staging.example:7700]
}
