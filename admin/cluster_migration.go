package admin

import (
	"context"
	"strconv"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/transport"
)

// This file implements CLUSTER MIGRATION of Redis 8.4, which moves slots and their keys to the node
// that receives the command. PAUSE, RESUME, RATE, SHARDS and PLACEMENT are Quorate extensions.
// Migrations (slots.Move) are recorded in the slot map, so any node can show and control them.
//
// Source: Redis 8.4 docs for CLUSTER MIGRATION.

// clusterMigration returns the command table entry.
func (cc *ClusterCommands) clusterMigration() *transport.Command {
	return &transport.Command{Run: cc.migration, Spec: command.Spec{Name: "MIGRATION", Arity: -3,
		Flags: command.Stale | command.Admin | command.NoAsyncLoading, Group: "cluster", Since: "8.4.0", Complexity: "O(N) where N is the number of slots",
		Summary: "Migrates slots and their keys to this node, and shows and controls migrations.",
		Differs: "This command also works in plain mode, although clients see no slots " +
			"there.\n" +
			"`STATUS` has additional fields for progress, such as `seconds_left`, which is -1 " +
			"while unknown. `write_pause_ms` is the longest time that clients had to wait.\n" +
			"`RATE` limits the bytes per second that each source shard sends. 0 means no limit.\n" +
			"`CANCEL` leaves slots that have already moved on their new shard.\n" +
			"A transfer in progress starts again after `FLUSHALL`, or when the source shard " +
			"changes its primary.\n" +
			"`SHARDS` divides the slots evenly among the given number of shards, in both modes.\n" +
			"`PLACEMENT` either makes one node the primary of all shards, as far as possible, " +
			"or spreads the primaries evenly over the nodes.",
		Syntax: "<IMPORT start-slot end-slot [start-slot end-slot ...] | STATUS [ID task-id | ALL] | CANCEL <ID task-id | ALL> | PAUSE <ID task-id | ALL> | RESUME <ID task-id | ALL> | RATE <ID task-id | ALL> bytes-per-second | SHARDS count | PLACEMENT <DENSE | SPARSE>>"}}
}

const (
	errMigrationArity = "ERR wrong number of arguments for 'cluster|migration' command"
	errMigrationWord  = "ERR unknown argument"
)

func (cc *ClusterCommands) migration(s *transport.Session, args [][]byte) {
	what, rest := args[2], args[3:]
	rate := int64(0)
	switch {
	case word(what, "IMPORT"):
		cc.migrationImport(s, rest)
		return
	case word(what, "SHARDS"):
		cc.migrationShards(s, rest)
		return
	case word(what, "PLACEMENT"):
		cc.migrationPlacement(s, rest)
		return
	case word(what, "STATUS"):
		if len(rest) == 0 {
			rest = [][]byte{[]byte("ALL")}
		}
	case word(what, "RATE"):
		if len(rest) < 2 {
			s.Error(errMigrationArity)
			return
		}
		var ok bool
		if rate, ok = keyspace.ParseInt(rest[len(rest)-1]); !ok || rate < 0 {
			s.Error("ERR invalid rate: expected bytes per second, or 0 for no limit")
			return
		}
		rest = rest[:len(rest)-1]
	case !word(what, "CANCEL") && !word(what, "PAUSE") && !word(what, "RESUME"):
		s.Error(errMigrationWord)
		return
	}
	moves, errText := cc.movesNamed(rest)
	if errText != "" {
		s.Error(errText)
		return
	}
	if word(what, "STATUS") {
		cc.migrationStatus(s, moves)
		return
	}
	ctx, cancel := context.WithTimeout(s.Context(), changeWithin)
	defer cancel()
	changed := 0
	for _, mv := range moves {
		if mv.Ended != 0 {
			continue
		}
		var err error
		switch {
		case word(what, "CANCEL"):
			err = cc.a.Node.Slots.CancelMove(ctx, mv.ID)
		case word(what, "RATE"):
			err = cc.a.Node.Slots.SteerMove(ctx, mv.ID, rate, mv.Paused)
		default:
			err = cc.a.Node.Slots.SteerMove(ctx, mv.ID, mv.Rate, word(what, "PAUSE"))
		}
		if now := cc.a.Node.Map().MoveOf(mv.ID); err != nil && (now == nil || now.Ended != 0) {
			continue // The migration ended concurrently.
		}
		if err != nil {
			s.Error(problemOf(err))
			return
		}
		changed++
	}
	s.Int(int64(changed))
}

// movesNamed returns the migrations selected by "ID task-id" or "ALL", or an error reply.
func (cc *ClusterCommands) movesNamed(args [][]byte) (moves []*slots.Move, errText string) {
	m := cc.a.Node.Map()
	switch {
	case len(args) == 0 || len(args) > 2:
		return nil, errMigrationArity
	case word(args[0], "ID"):
		if len(args) != 2 {
			return nil, errMigrationArity
		}
		if mv := m.MoveOf(strings.ToLower(string(args[1]))); mv != nil {
			moves = append(moves, mv)
		}
	case word(args[0], "ALL"):
		if len(args) != 1 {
			return nil, errMigrationArity
		}
		moves = m.Moves
	default:
		return nil, errMigrationWord
	}
	return moves, ""
}

// migrationImport implements IMPORT.
func (cc *ClusterCommands) migrationImport(s *transport.Session, args [][]byte) {
	if len(args) == 0 || len(args)%2 != 0 {
		s.Error(errMigrationArity)
		return
	}
	m := cc.a.Node.Map()
	self := m.Nodes[cc.a.Node.ID()]
	if self != nil && m.MasterOf(self) != nil {
		s.Error("ERR CLUSTER MIGRATION IMPORT not allowed on replica.")
		return
	}
	var wanted [hashslot.Count]bool
	home := m.HomeOf(cc.a.Node.ID())
	for i := 0; i < len(args); i += 2 {
		first, ok := clusterSlot(s, args[i])
		if !ok {
			return
		}
		last, ok := clusterSlot(s, args[i+1])
		if !ok {
			return
		}
		if first > last {
			s.Error("ERR start slot number " + strconv.Itoa(int(first)) + " is greater than end slot number " + strconv.Itoa(int(last)))
			return
		}
		for slot := int(first); slot <= int(last); slot++ {
			problem := ""
			switch {
			case wanted[slot]:
				problem = "specified multiple times"
			case m.Slots[slot] == 0:
				problem = "is unassigned: assign it with CLUSTER ADDSLOTS"
			case home != nil && m.Slots[slot] == home.ID:
				problem = "can't be imported: this node is already the owner of the slot"
			}
			if problem != "" {
				s.Error("ERR Slot " + strconv.Itoa(slot) + " " + problem)
				return
			}
			wanted[slot] = true
		}
	}
	ctx, cancel := context.WithTimeout(s.Context(), changeWithin)
	defer cancel()
	id, err := cc.a.Node.Slots.MoveSlots(ctx, cc.a.Node.ID(), slots.RangesWhere(func(slot int) bool { return wanted[slot] }), 0)
	if err != nil {
		s.Error(problemOf(err))
		return
	}
	s.BulkString(id)
}

// migrationShards implements SHARDS. It replies with the IDs of the migrations that it starts.
func (cc *ClusterCommands) migrationShards(s *transport.Session, args [][]byte) {
	if len(args) != 1 {
		s.Error(errMigrationArity)
		return
	}
	count, ok := keyspace.ParseInt(args[0])
	if !ok || count < 1 || count > hashslot.Count {
		s.Error("ERR the number of shards must be between 1 and " + strconv.Itoa(hashslot.Count))
		return
	}
	ctx, cancel := context.WithTimeout(s.Context(), changeWithin)
	defer cancel()
	moves, err := cc.a.Node.Slots.SetShards(ctx, int(count), 0)
	if err != nil {
		s.Error(problemOf(err))
		return
	}
	s.Array(len(moves))
	for _, id := range moves {
		s.BulkString(id)
	}
}

// migrationPlacement implements PLACEMENT. It replies before any leadership is transferred.
func (cc *ClusterCommands) migrationPlacement(s *transport.Session, args [][]byte) {
	if len(args) != 1 {
		s.Error(errMigrationArity)
		return
	}
	placement := slots.Sparse
	if word(args[0], "DENSE") {
		placement = slots.Dense
	} else if !word(args[0], "SPARSE") {
		s.Error("ERR the placement must be DENSE or SPARSE")
		return
	}
	ctx, cancel := context.WithTimeout(s.Context(), changeWithin)
	defer cancel()
	if err := cc.a.Node.Slots.PlaceLeaders(ctx, placement); err != nil {
		s.Error(problemOf(err))
		return
	}
	s.OK()
}

// migrationStatus implements STATUS: Redis's fields first, then ours.
func (cc *ClusterCommands) migrationStatus(s *transport.Session, moves []*slots.Move) {
	known := map[string]node.MoveProgress{}
	if len(moves) > 0 {
		known = cc.a.Node.Moves.Moving(context.Background())
	}
	s.Array(len(moves))
	for _, mv := range moves {
		writeMove(s.Writer, cc.a.Node.ID(), mv, known[mv.ID])
	}
}

// writeMove writes the status of a migration from the viewpoint of the node with the ID self.
func writeMove(s *resp.Writer, self string, mv *slots.Move, now node.MoveProgress) {
	operation, state, problem := "migrate", mv.State, mv.Error
	if mv.Node == self {
		operation = "import"
	}
	switch {
	case mv.Ended == 0 && mv.Paused:
		state = "paused"
	case mv.Ended == 0:
		state = "in_progress"
	case state == "cancelled":
		state = "canceled" // as Redis spells it
	}
	if problem == "" {
		problem = now.Error
	}
	all := make([]string, len(mv.All))
	for i, r := range mv.All {
		all[i] = strconv.Itoa(r.First) + "-" + strconv.Itoa(r.Last)
	}
	left := slots.Count(mv.Slots)
	bytesLeft, secondsLeft := max(now.Bytes-now.Sent, 0), int64(-1) // -1 means unknown.
	switch {
	case mv.Ended != 0:
		now.Keys, bytesLeft, now.Sent, now.Rate, secondsLeft = 0, 0, 0, 0, 0
	case now.Rate > 0:
		secondsLeft = (bytesLeft + now.Rate - 1) / now.Rate
	}
	end := mv.Until
	if end == 0 {
		end = -1 // as in Redis while the move is under way
	}
	s.Map(21)
	text := func(name, value string) { s.BulkString(name); s.BulkString(value) }
	number := func(name string, value int64) { s.BulkString(name); s.Int(value) }
	text("id", mv.ID)
	text("slots", strings.Join(all, " "))
	text("source", strings.Join(mv.From, " "))
	text("dest", mv.Node)
	text("operation", operation)
	text("state", state)
	text("last_error", problem)
	number("retries", now.Tries)
	number("create_time", mv.Began)
	number("start_time", mv.Began)
	number("end_time", end)
	number("write_pause_ms", now.Held)

	number("slots_moved", int64(slots.Count(mv.All)-left))
	number("slots_left", int64(left))
	number("keys_moved", mv.Keys)
	number("keys_left", now.Keys)
	number("bytes_moved", mv.Bytes+now.Sent)
	number("bytes_left", bytesLeft)
	number("bytes_per_second", now.Rate)
	number("rate_limit", mv.Rate)
	number("seconds_left", secondsLeft)
}
