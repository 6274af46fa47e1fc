package server

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
)

// appendOnlyDir is where the append-only files are.
func appendOnlyDir(s *config.Settings) aof.Dir {
	return aof.Dir{Path: s.Path(s.AppendDirName), Name: s.AppendName()}
}

// appendOnlyKeeper keeps the append-only files of a node, whose base write writes when there
// is data.
func appendOnlyKeeper(cfg *config.Config, write func(w io.Writer, begin func(group uint32), all func()) error, data func() bool, log hclog.Logger) *aof.Keeper {
	return aof.NewKeeper(aof.Options{
		Base: write, Ready: data,
		Sync: func() bool { return cfg.Current().AppendFsync != "no" },
		Growth: func() (int64, int64) {
			s := cfg.Current()
			return s.AOFRewritePercentage, s.AOFRewriteMinSize
		},
		Warn: log.Named("appendonly").Warn,
	})
}

// canKeep returns what says whether a node has all that append-only files need. One goroutine calls it: while shards are missing that is
// logged once.
func canKeep(files func() *node.Files, log hclog.Logger) func() bool {
	missing := false
	return func() bool {
		err := files().Whole()
		if err != nil && !missing {
			log.Warn("append-only files are not being written", "reason", err)
		}
		missing = err != nil
		return !missing && files().HasData()
	}
}

// keepAppendOnly has CONFIG SET appendonly begin and end the append-only files. begin does what the configuration says at the start: once this
// server has its data, part of which may come from files that it found. CONFIG SET waits for that, as clients are served some milliseconds before.
//
// A node that lacks replicas of some shards can't keep them: CONFIG SET says so. At a start that is only logged, as it may get them.
func keepAppendOnly(cfg *config.Config, adm *admin.Admin, log hclog.Logger) (begin func() error) {
	set := func(s *config.Settings) error {
		if !s.AppendOnly {
			adm.AOF.Stop()
			return nil
		}
		dir := appendOnlyDir(s)
		if !adm.AOF.On() {
			if err := adm.RDB.KeepFoundDir(dir); err != nil {
				return err
			}
		}
		return adm.AOF.Start(dir)
	}
	begun := make(chan struct{})
	cfg.OnApply(func(_, next *config.Settings) error {
		select {
		case <-begun:
		case <-time.After(time.Second): // other changes of the configuration wait as well
			return errors.New("this server has not received its data yet. Try again later")
		}
		if next.AppendOnly {
			if err := adm.Node.Files.Whole(); err != nil {
				return err
			}
		}
		if err := set(next); err != nil {
			log.Error("cannot enable append-only files", "error", err)
			adm.AOF.SetRewriteOK(false)
			return errors.New("Unable to turn on AOF. Check server logs.")
		}
		return nil
	}, "appendonly")
	return func() error {
		defer close(begun)
		if err := set(cfg.Current()); err != nil {
			return fmt.Errorf("append-only files: %w", err)
		}
		return nil
	}
}
