package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"time"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
	"github.com/cpctl/cpctl/pkg/rpc"
	"github.com/cpctl/cpctl/pkg/store"
)

// This example reads a client through the local node's Unix socket.
func ExampleClient() {
	client := rpc.NewClient(rpc.Options{Servers: []string{"unix:/var/lib/cpctl/cpctl.sock"}})
	defer client.Close()

	answer, err := client.Get(context.Background(), cluster.GetRequest{Kind: "client", Tenant: "acme", Name: "web"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(answer.Document))
}

// This example disables a client, and enables it again. Each change has its own Request.
func ExampleClient_Write() {
	client := rpc.NewClient(rpc.Options{Servers: []string{"unix:/var/lib/cpctl/cpctl.sock"}})
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	for _, patch := range []string{`{"enabled": false}`, `{"enabled": true}`} {
		req := &mutation.Request{Op: mutation.OpClientUpdate, Tenant: "acme", Name: "web", Patch: []byte(patch)}
		answer, err := client.Write(ctx, req)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(answer.Name, answer.Outcome, answer.Warnings)
	}
}

// This example connects with the context that the cpctl command would use.
func ExampleSavedOptions() {
	options, err := rpc.SavedOptions("", "")
	if err != nil {
		log.Fatal(err)
	}
	client := rpc.NewClient(options)
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	status, err := client.Status(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("leader:", status.Leader)
}

// printChanges prints the changes after cursor. Without a usable cursor, it loads the state first.
func printChanges(ctx context.Context, client *rpc.Client, cursor string, out io.Writer) error {
	for {
		if cursor == "" {
			kinds := []string{"tenant", "scope", "client", "keyset"}
			state, err := client.State(ctx, cluster.StateRequest{Kinds: kinds})
			if err != nil {
				return err
			}
			fmt.Fprintln(out, "loaded", len(state.Items), "objects")
			cursor = state.Cursor
		}
		req := cluster.WatchRequest{Cursor: cursor}
		err := client.Watch(ctx, req, func(changes []cluster.HistoryChange, next string) error {
			for _, change := range changes {
				fmt.Fprintln(out, change.Object, "changed by", change.Operation)
			}
			cursor = next // save it to resume after a restart
			return nil
		})
		if errors.Is(err, rpc.ErrHistoryGap) {
			cursor = ""
		} else if !errors.Is(err, store.ErrUnavailable) {
			return err
		}
		log.Print("watching again after: ", err)
	}
}

// This example prints the next changes of one tenant. The function printChanges above is a
// watcher that also recovers from errors.
func ExampleClient_Watch() {
	client := rpc.NewClient(rpc.Options{Servers: []string{"unix:/var/lib/cpctl/cpctl.sock"}})
	defer client.Close()

	args := cluster.WatchRequest{Filter: cluster.HistoryFilter{Tenant: "acme"}}
	err := client.Watch(context.Background(), args, func(changes []cluster.HistoryChange, cursor string) error {
		for _, change := range changes {
			fmt.Println(change.Revision, change.Actor, change.Operation, change.Object)
		}
		return nil
	})
	log.Print(err)
}
