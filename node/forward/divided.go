package forward

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
)

// A command is divisible if its arguments are independent groups, each with one key and one element
// of the reply. This file splits such a command if its keys are in several shards.
//
// A divisible command, such as TS.MADD, runs as a pipeline with one command for each shard. A
// cross-shard transaction would make it atomic, but transfers whole values: adding a sample would
// take time in proportion to the size of all the series, and keep them locked meanwhile. A client
// that needs atomicity can use MULTI. In cluster mode, commands are never divided: they span shards
// only with quorate-cross-slot, which promises atomicity.

func isDivisible(op *fsm.Op) bool {
	return op.Cmd != nil && op.Cmd.Divisible > 0 && (len(op.Args)-1)%op.Cmd.Divisible == 0 && op.Also == nil
}

// divideCommand returns a command for each shard, and which of them got each group of arguments.
func divideCommand(m *slots.Map, op *fsm.Op) (parts []fsm.Op, owners []int) {
	var shards []uint32
	for args := range slices.Chunk(op.Args[1:], op.Cmd.Divisible) {
		shard := m.Slots[hashslot.Of(args[0])]
		i := slices.Index(shards, shard)
		if i < 0 {
			part := fsm.Op{Cmd: op.Cmd, Args: op.Args[:1:1], DB: op.DB, Slot: -1, NoTouch: op.NoTouch, RunAs: op.RunAs}
			i, shards, parts = len(shards), append(shards, shard), append(parts, part)
		}
		parts[i].Args, owners = append(parts[i].Args, args...), append(owners, i)
	}
	return parts, owners
}

// runDivided runs a batch that consists of one divisible command.
func (s *Shards) runDivided(u *fsm.Unit, do func(*Group, *fsm.Unit) error) error {
	parts, owners := divideCommand(s.fw.n.Map(), &u.Ops[0])
	var replies [][]byte
	for len(replies) < len(parts) {
		batch := u.Part(parts[len(replies):]...)
		if err := s.runSegment(batch, do); err != nil {
			if len(replies) == 0 {
				return err
			}
			batch.Rewind(fsm.ReplyMark{})
			batch.Fail(batch.Ops, s.fw.opt.Refusal(err))
		}
		u.Absorb(batch)
		for _, reply := range batch.Replies(0) {
			replies = append(replies, reply)
		}
	}
	// Only if every part was refused with WrongRegion may another region run the whole command.
	if !slices.ContainsFunc(parts, func(op fsm.Op) bool { return op.Result.Status != fsm.WrongRegion }) {
		u.Ops[0].Result = parts[0].Result
	}
	joinReplies(u.Reply, replies, owners)
	return nil
}

// joinReplies writes the elements of the parts' replies in their original order. If a part has failed
// as a whole, so does the command, because many clients ignore errors inside an array.
func joinReplies(w *resp.Writer, replies [][]byte, owners []int) {
	if failure := commonFailure(replies); failure != "" {
		w.Error(failure)
		return
	}
	for i, r := range replies {
		replies[i] = r[resp.HeadLen(r):]
	}
	w.Array(len(owners))
	for _, i := range owners {
		n := resp.Len(replies[i])
		w.Raw(replies[i][:n])
		replies[i] = replies[i][n:]
	}
}

// commonFailure returns the error of the whole command, or "" if no part has failed. It never
// invites a retry if a part may have run.
func commonFailure(replies [][]byte) (failure string) {
	mayHaveRun := false
	for _, r := range replies {
		if r[0] == '-' {
			failure = string(bytes.TrimSpace(r[1:]))
		}
		mayHaveRun = mayHaveRun || r[0] != '-' || bytes.HasPrefix(r, []byte("-UNCERTAIN"))
	}
	if failure != "" && mayHaveRun {
		return "UNCERTAIN the command may have been applied in only some of its shards: " + failure
	}
	return failure
}
