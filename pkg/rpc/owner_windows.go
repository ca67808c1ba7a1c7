package rpc

// ownerOf always returns -1, because nodes do not run on Windows.
func ownerOf(string) int { return -1 }
