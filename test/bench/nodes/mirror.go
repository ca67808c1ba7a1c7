package nodes

import (
	"path/filepath"
)

// StartMirror starts a "cpctl mirror" process and waits until it is ready. server is the HOST:PORT
// of a member. The caller must end the process.
func (c *Cluster) StartMirror(name, server, tokenFile string, flags ...string) (*Process, error) {
	p, _, err := c.startReplica("mirror", name, server, tokenFile, flags...)
	return p, err
}

// startReplica starts a mirror or a gate, and returns the last word of its "ready:" line.
func (c *Cluster) startReplica(kind, name, server, tokenFile string, flags ...string) (*Process, string, error) {
	command := []string{c.Binary, kind, "--name", name, "--data-dir", filepath.Join(c.Base, name), "--server", server, "--token-file", tokenFile}
	p, out, err := Launch(name, filepath.Join(c.Logs, name+".log"), nil, append(command, flags...)...)
	if err != nil {
		return nil, "", err
	}
	address, err := p.readied(out)
	if err != nil {
		p.End()
		return nil, "", err
	}
	return p, address, nil
}
