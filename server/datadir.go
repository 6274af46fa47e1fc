package server

import (
	"context"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/process"
	"github.com/quorate/quorate/node"
)

// chooseDataDir selects this server's data directory and records it in cfg. Several servers may
// share a working directory, and are then distinguished by their ports. It must run before other
// components read the configuration.
func chooseDataDir(ctx context.Context, cfg *config.Config, log hclog.Logger) (*node.Place, error) {
	s := cfg.Current()
	if err := node.AwaitRoom(ctx, s.DataPath(), log); err != nil {
		return nil, err
	}
	if s.DataDir != "" || s.ClientPort() == 0 {
		// The directory was set explicitly, or there is no port to identify the server by.
		return &node.Place{Dir: s.DataPath()}, nil
	}
	p, err := node.FindPlace(ctx, s.DataPath(), node.Server{Port: int(s.ClientPort()), Master: s.ReplicaOf}, log)
	if err != nil {
		if why := process.CheckDataFiles(s.DataPath()); why != nil {
			return nil, why // This error names the files that another user owns.
		}
		return nil, err
	}
	cfg.PlaceData(filepath.Base(p.Dir))
	cfg.OnChange("replicaof", func(s *config.Settings) {
		if err := p.Follows(s.ReplicaOf); err != nil {
			log.Warn("cannot record in the data directory which primary this server replicates", "error", err)
		}
	})
	return p, nil
}
