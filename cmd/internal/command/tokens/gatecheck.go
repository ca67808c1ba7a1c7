package tokens

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"

	"github.com/cpctl/cpctl/cmd/internal/cli"
	"github.com/cpctl/cpctl/cmd/internal/daemon"
	"github.com/cpctl/cpctl/internal/tokens/gateserver"
	"github.com/cpctl/cpctl/internal/tokens/mirror"
	"github.com/cpctl/cpctl/pkg/reader"
)

// runCheck implements --check. It binds, locks and writes nothing, because a gate with the same settings may be running.
func (f *gateOptions) runCheck(_ context.Context, env *cli.Env, _ *daemon.Streams) error {
	serverConfig, warnings, err := f.serverConfig(env)
	if err != nil {
		return err
	}
	config, err := f.mirrorConfig(env)
	if err != nil {
		return err
	}
	if err := f.checkListeners(serverConfig.APIs); err != nil {
		return err
	}
	if err := mirror.CheckLogin(config); err != nil {
		return err
	}
	for _, warning := range warnings {
		config.Log.Warn(warning)
	}

	// An unknown tenant or scope is only a warning, as it is at startup. A new gate has no files yet.
	if files, err := reader.Open(config.DataDir); err == nil {
		server, err := gateserver.New(reader.NewCache(files), serverConfig)
		if err != nil {
			return err
		}
		slog.SetDefault(config.Log)
		server.LogProblems()
	}
	fmt.Fprintln(env.Out, "ok: the settings and the token file are valid")
	return nil
}

// checkListeners returns an error if one of the gate's addresses is invalid, or conflicts with another.
func (f *gateOptions) checkListeners(apis map[string]gateserver.API) error {
	addresses := map[string]string{}
	for name, address := range f.listenAddresses(apis) {
		addresses[listenerLabel(name)] = address
	}
	if f.http != "" {
		addresses["--http"] = f.http
	}

	checked := map[string]*net.TCPAddr{}
	for _, label := range slices.Sorted(maps.Keys(addresses)) {
		address, err := net.ResolveTCPAddr("tcp", addresses[label])
		if err != nil {
			return cli.Usagef("%s: %v", label, err)
		}
		for otherLabel, other := range checked {
			if addressesConflict(address, other) {
				return cli.Usagef("%s and %s both use port %d", otherLabel, label, address.Port).WithHint("give each its own port")
			}
		}
		checked[label] = address
	}
	return nil
}

func addressesConflict(a, b *net.TCPAddr) bool {
	isWildcard := func(ip net.IP) bool { return ip == nil || ip.IsUnspecified() }
	sameHost := a.IP.Equal(b.IP) || isWildcard(a.IP) || isWildcard(b.IP)
	return sameHost && a.Port == b.Port && a.Port != 0
}
