// Mcp is an MCP server and client on the official Go SDK, for the tests of the providers. It is a
// separate module so that cpctl does not require the SDK.
//
//	mcp server ISSUER SECRET_FILE
//	mcp plain HOST:PORT PATH
//	mcp client SERVER_URL CONFIG_JSON
package main

import (
	"log"
	"os"
	"strings"
)

func main() {
	commands := map[string]func(string, string) error{"server": runServer, "plain": runPlainServer, "client": runClient}
	if len(os.Args) != 4 || commands[os.Args[1]] == nil {
		log.Fatal("usage: mcp server ISSUER SECRET_FILE | mcp plain HOST:PORT PATH | mcp client SERVER_URL CONFIG_JSON")
	}
	if err := commands[os.Args[1]](os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

func readSecret(path string) (string, error) {
	secret, err := os.ReadFile(path)
	return strings.TrimSpace(string(secret)), err
}
