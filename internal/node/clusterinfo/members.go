package clusterinfo

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/store"
)

// Members returns the members of a Raft configuration, sorted by the names recorded in img.
func Members(configuration raft.Configuration, img *store.Image) []cluster.Member {
	nodes := Nodes(img)
	members := make([]cluster.Member, 0, len(configuration.Servers))
	for _, server := range configuration.Servers {
		id, address, err := SplitAddress(server.Address)
		if err != nil {
			id = string(server.ID)
			address = string(server.Address)
		}
		members = append(members, cluster.Member{ID: id, Name: nodes[id].Name, Address: address, Voter: server.Suffrage == raft.Voter})
	}

	slices.SortFunc(members, func(a, b cluster.Member) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return members
}

// JoinAddress returns a node's Raft address, ID@HOST:PORT. The ID must not contain "@".
func JoinAddress(nodeID, hostport string) raft.ServerAddress {
	return raft.ServerAddress(nodeID + "@" + hostport)
}

// SplitAddress is the inverse of JoinAddress.
func SplitAddress(address raft.ServerAddress) (nodeID, hostport string, err error) {
	nodeID, hostport, ok := strings.Cut(string(address), "@")
	if !ok || nodeID == "" {
		return "", "", fmt.Errorf("raft address %q is not of the form ID@HOST:PORT", address)
	}

	host, port, err := net.SplitHostPort(hostport)
	if err != nil || host == "" || port == "" {
		return "", "", fmt.Errorf("raft address %q is not of the form ID@HOST:PORT", address)
	}
	return nodeID, hostport, nil
}
