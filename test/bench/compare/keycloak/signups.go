package main

import (
	"cmp"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
	"github.com/cpctl/cpctl/test/bench/signup"
)

// compareSignUps measures the time from a new customer's first request to an RS256 token, with each number of
// tenants in sizes. Without -bin, it only prepares Keycloak's databases.
func compareSignUps(base, sizes string) error {
	if *keycloakDir == "" {
		return errors.New("-signups needs -keycloak")
	}
	cache, err := filepath.Abs(cmp.Or(*realmsDir, base))
	if err != nil {
		return err
	}

	table := nodes.NewTable(0)
	table.Line("tenants", "cpctl", "longest", "Keycloak", "longest", "Keycloak ÷ cpctl")
	for size := range strings.SplitSeq(sizes, ",") {
		count, err := strconv.Atoi(size)
		if err != nil || count < 1 {
			return errors.New("-signups must list positive numbers, such as 100,1000")
		}
		database, err := prepareDatabase(cache, count)
		if err != nil {
			return fmt.Errorf("prepare %d realms: %w", count, err)
		}
		if *binDir == "" {
			continue
		}

		ours, theirs, err := signUpAtBoth(filepath.Join(base, "run-"+size), database, count)
		if err != nil {
			return fmt.Errorf("%d tenants: %w", count, err)
		}
		// The time to find an RSA key is random, so the ratio of two single sign-ups says little.
		ratio := float64(nodes.Median(theirs)) / float64(nodes.Median(ours))
		table.Line(count, nodes.MS(nodes.Median(ours)), nodes.MS(slices.Max(ours)),
			nodes.MS(nodes.Median(theirs)), nodes.MS(slices.Max(theirs)), fmt.Sprintf("%.1f", ratio))
	}
	return table.Print(os.Stdout)
}

// signUpAtBoth runs cpctl and Keycloak in the new directory dir, and signs up customers at them in turn.
func signUpAtBoth(dir, database string, tenants int) (ours, theirs []time.Duration, err error) {
	if err := os.CopyFS(filepath.Join(dir, "keycloak"), os.DirFS(database)); err != nil {
		return nil, nil, err
	}
	keycloak, err := startRealms(filepath.Join(dir, "keycloak"))
	defer keycloak.stop()
	if err != nil {
		return nil, nil, err
	}

	if _, err := keycloak.checkToken(oldRealm(tenants - 1)); err != nil {
		return nil, nil, fmt.Errorf("the last copy of the realm: %w", err)
	}

	// The realms of the warm-up are deleted, so that both servers have the same number of tenants.
	for end := time.Now().Add(*warmUp); time.Now().Before(end); {
		name, took, err := keycloak.signUp()
		if err == nil {
			err = keycloak.delete(name)
		}
		if err != nil {
			return nil, nil, err
		}
		log.Printf("warming up with %d realms: %s", tenants, nodes.MS(took))
	}

	cpctl := filepath.Join(*binDir, "cpctl")
	platform, err := signup.Start(filepath.Join(dir, "cpctl"), cpctl, cpctl+"-provider")
	defer platform.End()
	if err == nil {
		err = platform.Fill(tenants)
	}
	if err != nil {
		return nil, nil, err
	}

	for range *turns {
		customer, err := platform.SignUp("RS256")
		if err != nil {
			return nil, nil, err
		}
		_, took, err := keycloak.signUp()
		if err != nil {
			return nil, nil, err
		}
		ours, theirs = append(ours, customer.Took), append(theirs, took)
		log.Printf("%d tenants: cpctl %s, Keycloak %s", tenants, nodes.MS(customer.Took), nodes.MS(took))
	}
	return ours, theirs, nil
}
