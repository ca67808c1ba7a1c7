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

// startReplica starts a mirror or a gate.
func (c *Cluster) startReplica(kind, name, server, tokenFile string, flags ...string) (*Process, string, error) {
	command := []string{c.Binary, kind, "--name", name, "--data-dir", filepath.Join(c.Base, name), "--server", server, "--token-file", tokenFile}
	return c.startServer(name, append(command, flags...))
}

// StartProvider starts the given cpctl-provider on the files of a mirror, and returns its URL. The caller must
// end the process.
func (c *Cluster) StartProvider(program, mirror string, flags ...string) (*Process, string, error) {
	name := mirror + "-provider"
	command := []string{program, "--listen", "127.0.0.1:0", "--data-dir", filepath.Join(c.Base, mirror), "--state-dir", filepath.Join(c.Base, name)}
	return c.startServer(name, append(command, flags...))
}

// startServer starts a command, and returns the last word of its "ready:" line.
func (c *Cluster) startServer(name string, command []string) (*Process, string, error) {
	p, out, err := Launch(name, filepath.Join(c.Logs, name+".log"), nil, command...)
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
