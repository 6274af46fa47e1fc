package server

import (
	"context"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/process"
	"github.com/quorate/quorate/node"
)

// placeData finds where this server's data is, which several servers may have in one directory, and has the configuration say
// so. Nobody may have read it before.
func placeData(ctx context.Context, cfg *config.Config, log hclog.Logger) (*node.Place, error) {
	s := cfg.Current()
	if err := node.AwaitRoom(ctx, s.DataPath(), log); err != nil {
		return nil, err
	}
	if s.DataDir != "" || s.ClientPort() == 0 {
		return &node.Place{Dir: s.DataPath()}, nil // its own in any case, or without a port that would distinguish it from others
	}
	p, err := node.FindPlace(ctx, s.DataPath(), node.Server{Port: int(s.ClientPort()), Master: s.ReplicaOf}, log)
	if err != nil {
		if why := process.CheckDataFiles(s.DataPath()); why != nil {
			return nil, why // it names the files that are another user's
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
