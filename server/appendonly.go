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

// This file connects the directive appendonly to package aof. Durability comes from the Raft log.
// The append-only files are an additional copy of the data in a format that Redis can load: a base
// file with all shards, followed by the later writes.

// appendOnlyDir returns the location of the append-only files.
func appendOnlyDir(s *config.Settings) aof.Dir {
	return aof.Dir{Path: s.Path(s.AppendDirName), Name: s.AppendName()}
}

// appendOnlyKeeper returns the keeper of a node's append-only files. It calls write to produce a
// base file, once data reports that the node has its data.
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

// appendOnlyReady returns a function that reports whether the node has all the data that
// append-only files need. The function warns once whenever shards become missing. It is not safe
// for concurrent use.
func appendOnlyReady(files func() *node.Files, log hclog.Logger) func() bool {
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

// keepAppendOnly makes CONFIG SET appendonly start and stop the append-only files. The returned
// function applies the initial setting. Call it only once the data is loaded, since that may come
// from existing append-only files. Clients are served slightly earlier, so CONFIG SET waits for it.
//
// A node that lacks replicas of some shards cannot write the files, and CONFIG SET fails. At
// startup, this is only logged, because the replicas may still arrive.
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
		case <-time.After(time.Second): // This wait blocks other configuration changes too.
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
