package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport"
)

// This file lets a client replace all data with a backup atomically. The client first stages the
// backup: it uploads each shard's part, which the replicas keep on disk beside the live data.
// COMMIT then switches all shards to the staged data, so an interrupted upload changes no keys.

// stageCommands implements STAGE, the protocol of "quorate restore". See package internal/staging.
type stageCommands struct{ a *Admin }

// stageStep runs a subcommand. n has its numeric arguments, and data its last argument. The result is sent
// as JSON.
type stageStep func(ctx context.Context, n []uint64, data []byte) (any, error)

func (c stageCommands) command() *transport.Command {
	const since = "0.8.0"
	var subs []*transport.Command
	var lines []string
	add := func(name, syntax string, flags command.Flags, summary string, step stageStep) {
		subs = append(subs, &transport.Command{Run: runStage(strings.Fields(syntax), step), Spec: command.Spec{
			Name: name, Arity: 2 + len(strings.Fields(syntax)), Syntax: syntax, Summary: summary,
			Flags: flags | command.Admin | command.NoScript | command.NoMulti | command.SkipSlowlog,
			Group: "server", Since: since, Complexity: "O(N) where N is the number of shards or bytes",
		}})
		lines = append(lines, name+" "+syntax, "    "+summary)
	}
	add("BEGIN", "id", command.Write, "Starts an atomic restore, and returns the slots of each shard.",
		func(ctx context.Context, n []uint64, _ []byte) (any, error) {
			return c.a.Node.Restores.Begin(ctx, n[0])
		})
	add("WRITE", "id shard position data", command.Write, "Adds to the data that a shard stages on disk.", c.write)
	add("COMMIT", "id", command.Write, "Replaces all data with the staged data, and returns warnings.",
		func(ctx context.Context, n []uint64, _ []byte) (any, error) {
			return c.a.Node.Restores.Commit(ctx, n[0])
		})
	add("STATUS", "id", 0, "Returns the state of a restore in each shard.",
		func(ctx context.Context, n []uint64, _ []byte) (any, error) {
			return c.a.Node.Restores.Status(ctx, n[0])
		})
	add("ABORT", "id", 0, "Discards the staged data, unless the restore is committed.",
		func(ctx context.Context, n []uint64, _ []byte) (any, error) {
			return c.a.Node.Restores.Abort(ctx, n[0])
		})
	add("MERGE", "data", command.Write, "Adds a backup's ONCE replies and fencing tokens to the live data.",
		func(ctx context.Context, _ []uint64, data []byte) (any, error) {
			return nil, c.a.Node.Restores.Merge(ctx, data)
		})
	return &transport.Command{
		Spec: command.Spec{
			Name: "STAGE", Arity: -2, Group: "server", Since: since, Complexity: "Depends on subcommand.",
			Summary: "A container for the commands that `quorate restore` sends.",
			Differs: "This command is specific to Quorate, and is not meant for applications. " +
				"See [Atomic restores](backup.md#atomic-restores).",
		},
		Sub: append(subs, &transport.Command{
			Run:  func(s *transport.Session, _ [][]byte) { help(s, "STAGE", lines...) },
			Spec: helpSpec("server", since, command.Loading|command.Stale),
		}),
	}
}

func (c stageCommands) write(ctx context.Context, n []uint64, data []byte) (any, error) {
	if len(data) > staging.MaxWrite {
		return nil, fmt.Errorf("ERR the data has %d bytes: send at most %d at a time", len(data), staging.MaxWrite)
	}
	return nil, c.a.Node.Restores.Write(ctx, n[0], uint32(min(n[1], math.MaxUint32)), n[2], data)
}

// runStage returns the handler for a subcommand whose arguments have the given names.
func runStage(names []string, step stageStep) func(*transport.Session, [][]byte) {
	return func(s *transport.Session, args [][]byte) {
		var result any
		numbers, err := stageNumbers(names, args[2:])
		if err == nil {
			err = mayStage(s)
		}
		if err == nil {
			result, err = step(s.Context(), numbers, args[len(args)-1])
		}
		if err != nil {
			s.Error(strings.ReplaceAll(err.Error(), "\n", "; "))
			return
		}
		text, _ := json.Marshal(result) // Numbers and strings cannot fail.
		s.Bulk(text)
	}
}

func stageNumbers(names []string, args [][]byte) (numbers []uint64, err error) {
	for i := 0; i < len(names) && names[i] != "data"; i++ {
		n, err := strconv.ParseUint(string(args[i]), 10, 64)
		if err != nil || n == 0 && names[i] != "position" {
			return nil, fmt.Errorf("ERR invalid %s %.40q: use a positive integer", names[i], args[i])
		}
		numbers = append(numbers, n)
	}
	return numbers, nil
}

// mayStage returns the error reply if the session cannot use STAGE. Existing users get the command through
// categories such as @all, so it must allow nothing that their other rules forbid.
func mayStage(s *transport.Session) error {
	if refusal := s.NeedsLevel("STAGE", rules.StagedRestore); refusal != "" {
		return errors.New(refusal)
	}
	for _, line := range []string{"FLUSHALL", "FUNCTION FLUSH", "FUNCTION LOAD code", "RESTORE key 0 value"} {
		if !s.MayRunOnAllKeys(line) {
			return errors.New("NOPERM STAGE also needs FLUSHALL, FUNCTION FLUSH, FUNCTION LOAD, and RESTORE for all keys and databases")
		}
	}
	return nil
}
