package nodes

import (
	"path/filepath"
)

// StartMirror starts a "cpctl mirror" process and waits until it is ready. server is the HOST:PORT
// of a member. The caller must end the process.
func (c *Cluster) StartMirror(name, server, tokenFile string, flags ...string) (*Process, error) {
	command := []string{c.Binary, "mirror", "--name", name, "--data-dir", filepath.Join(c.Base, name), "--server", server, "--token-file", tokenFile}
	p, out, err := Launch(name, filepath.Join(c.Logs, name+".log"), nil, append(command, flags...)...)
	if err != nil {
		return nil, err
	}
	if err := p.readied(out); err != nil {
		p.End()
		return nil, err
	}
	return p, nil
}
