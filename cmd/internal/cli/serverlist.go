package cli

import "strings"

// SplitServers splits a comma-separated list of servers. A socket path may contain commas, so a
// "unix:" entry extends to the next part that ends in .sock, unless another "unix:" entry starts
// first.
func SplitServers(list string) []string {
	pieces := strings.Split(list, ",")
	var servers []string
	for len(pieces) > 0 {
		n := 1
		if !IsRemote(pieces[0]) {
			n = pathPieces(pieces)
		}
		servers = append(servers, strings.Join(pieces[:n], ","))
		pieces = pieces[n:]
	}

	return servers
}

// pathPieces returns how many of the comma-separated pieces make up the socket path that starts at
// pieces[0].
func pathPieces(pieces []string) int {
	for i, piece := range pieces {
		if i > 0 && !IsRemote(piece) {
			return 1
		}
		if strings.HasSuffix(piece, ".sock") {
			return i + 1
		}
	}

	return 1
}
