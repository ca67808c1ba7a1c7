package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// build makes a binary of a package that the module in dir knows.
func build(dir, binary, pkg string) error {
	c := exec.Command("go", "build", "-trimpath", "-o", binary, pkg)
	c.Dir = dir
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return nil
}

// etcdBinary returns the value of -etcd, or else builds etcd in base.
func (p plan) etcdBinary(base string) (string, error) {
	if p.etcd != "" {
		return p.etcd, nil
	}
	binary := filepath.Join(base, "etcd-binary")
	return binary, build("etcd", binary, "go.etcd.io/etcd/server/v3")
}

// againstEtcd measures what both systems do.
func (p plan) againstEtcd(r *report, base string) error {
	binary, err := p.etcdBinary(base)
	if err != nil {
		return err
	}
	if p.etcdctl == "" && slices.Contains(p.kinds, "cli") {
		p.etcdctl = filepath.Join(base, "etcdctl-binary")
		if err := build("etcd", p.etcdctl, "go.etcd.io/etcd/etcdctl/v3"); err != nil {
			return err
		}
	}
	ours, err := foundCpctl(filepath.Join(base, "c"), p.files, "cpctl")
	if err != nil {
		return fmt.Errorf("cpctl: %w", err)
	}
	defer ours.end()
	theirs, err := foundEtcd(filepath.Join(base, "e"), binary, ours.stored, nil)
	if err != nil {
		return fmt.Errorf("etcd: %w", err)
	}
	defer theirs.end()
	if err := head(base, ours, theirs.version); err != nil {
		return err
	}
	if err := p.measure(r, ours, theirs, p.calls()...); err != nil {
		return err
	}
	if slices.Contains(p.kinds, "idle") {
		if err := p.idle(r, ours, theirs); err != nil {
			return err
		}
	}
	if !slices.Contains(p.kinds, "cli") {
		return nil
	}
	return p.commands(r, base, p.etcdctl, ours, theirs)
}

// againstOther measures the calls of this build and of another one.
func (p plan) againstOther(r *report, base string) error {
	ours, err := foundCpctl(filepath.Join(base, "c"), p.files, "cpctl")
	if err != nil {
		return fmt.Errorf("cpctl: %w", err)
	}
	defer ours.end()
	other, err := foundOther(filepath.Join(base, "o"), p.other)
	if err != nil {
		return fmt.Errorf("%s: %w", p.other, err)
	}
	defer other.end()
	if err := head(base, ours, p.other); err != nil {
		return err
	}
	if err := p.measure(r, ours, other, p.calls()...); err != nil {
		return err
	}
	if !slices.Contains(p.kinds, "idle") {
		return nil
	}
	return p.idle(r, ours, other)
}

// head says who is compared, and where.
func head(base string, ours *cpctl, theirs string) error {
	version, err := ours.version()
	if err != nil {
		return err
	}
	here, err := machine(base)
	if err != nil {
		return err
	}
	fmt.Printf("%s against %s, %d nodes each; requests of %d bytes, values of %d; %s\n", version, theirs, len(ours.Nodes), len(nodes.Patch(0)), len(ours.stored), here)
	return nil
}
