package forward

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Cached scripts are those of the server, whichever of its groups has them: EVAL leaves its script at the group of its keys, and new groups
// have none. So the groups get a script from the one that has it when EVALSHA doesn't find it. To send each new script to all groups at once was
// turned down: it would cost an entry in every log, for scripts that are often made for one call.

// scriptAgain runs a step of a unit again whose script wasn't cached at its group, wants keys that it hasn't named, or needs all groups. reply is
// what it had, and m the slot map by which it was sent.
func (s *Shards) scriptAgain(m *slots.Map, u *fsm.Unit, i int, reply []byte) {
	if !m.Sharded() && !s.fw.n.Map().Sharded() && fsm.HasNoScript(reply) {
		u.Reply.Errors++
		u.Reply.Raw(reply)
		return
	}
	one := *u
	one.Ops, one.Waiter, one.Held = u.Ops[i:i+1:i+1], nil, 0
	if !planted.On(planted.MeasuredReplySent) {
		one.Measure = 0 // The session would not learn that this reply is incomplete.
	}
	reply, err := s.untilItRuns(&one, reply)
	if one.Index > 0 {
		u.Index = one.Index
	}
	if err != nil {
		u.Reply.Error(s.fw.opt.Refusal(err))
		return
	}
	if reply[0] == '-' {
		u.Reply.Errors++
	}
	u.Reply.Raw(reply)
}

// untilItRuns runs the only step of a unit until its scripts have what they want.
func (s *Shards) untilItRuns(one *fsm.Unit, reply []byte) ([]byte, error) {
	op := &one.Ops[0]
	var searched *slots.Map // the map at the last search for its script
	deadline, m := time.Now().Add(retryLimit), s.fw.n.Map()
	for turn := 0; ; turn++ {
		switch w := fsm.WantsOf(reply); {
		case w.Queries() != nil:
			return reply, nil // for the session
		case w != nil && (len(w.Questions) > 0 || turn >= knob.FreeTurns.Of(freeTurns)):
			return s.whileHeld(one, w)
		case w != nil:
			s.learnKeys(op, w.Keys)
			if err := (&allGroups{s: s, u: one}).unmetered().discover(op, *op, budgetAt(turn)); err != nil {
				return errorReply(err.Error()), nil
			}
		case fsm.NeedsHold(reply):
			return s.tryBroadcast(one, broadcastMode{run: (*allGroups).script, held: true})
		case fsm.HasNoScript(reply) && searched != s.fw.n.Map():
			// If the map changes meanwhile, the search may miss a shard that is added or removed.
			digests, _ := op.Scripts()
			searched = s.fw.n.Map()
			if known, err := (&allGroups{s: s, u: one}).unmetered().bring(digests); err != nil {
				s.awaitMap(searched)
			} else if !known && s.fw.n.Map() == searched && m == searched {
				return reply, nil
			}
		case fsm.HasStrayed(reply):
			s.awaitMap(m)
		default:
			return reply, nil
		}
		if turn >= freeTurns && time.Now().After(deadline) {
			return nil, store.ErrOverloaded
		}
		one.Reply, m = one.Reply.Derive(), s.fw.n.Map()
		s.bringToTx(op)
		if err := s.once(one, (*Group).Do); err != nil {
			return nil, err
		}
		reply = one.Reply.Buf
	}
}

// learnKeys adds the keys that a script has requested to op, and remembers them for later calls.
func (s *Shards) learnKeys(op *fsm.Op, keys []fsm.NeededKey) {
	if !s.fw.opt.Cluster { // There, a call whose declared keys are in one shard bypasses Shards.
		s.patterns.learn(op, keys)
	}
	needsAlso(op, keys)
}

// freeTurns is how often a step runs beside others whose scripts want other keys each time. Behind that these wait for it.
const freeTurns = 30

// needsAlso notes keys that a step has wanted. If it may write, it may change each of them, also those that it has only read so far: it went on as if they
// weren't there, and goes another way with their values. Its home doesn't know what was lent for reading only, and lenders let others read that meanwhile.
func needsAlso(op *fsm.Op, keys []fsm.NeededKey) {
	op.Also = joined(op.Also, keys)
	for i := range op.Also {
		op.Also[i].Writes = op.Also[i].Writes || op.Writes()
	}
}

// joined returns keys with others, each once. What one of the two may change, may change.
func joined(keys, others []fsm.NeededKey) []fsm.NeededKey {
	type name struct {
		db  int
		key string
	}
	places := make(map[name]int, len(keys)+len(others))
	all := make([]fsm.NeededKey, 0, len(keys)+len(others))
	for _, k := range slices.Concat(keys, others) {
		of := name{k.DB, string(k.Key)}
		if i, there := places[of]; there {
			all[i].Writes = all[i].Writes || k.Writes
			continue
		}
		places[of], all = len(all), append(all, k)
	}
	return all
}

// groupOf returns the group of a step's keys, which lie in one.
func (s *Shards) groupOf(op *fsm.Op) *Group {
	if op.Slot < 0 {
		return s.fw.first
	}
	return s.fw.Of(s.fw.n.Map().Slots[op.Slot])
}

func errorReply(text string) []byte { return []byte("-" + text + "\r\n") }

var scriptLoad, scriptExists = fsm.CommandOf("SCRIPT LOAD"), fsm.CommandOf("SCRIPT EXISTS")

// bring gives all groups the scripts with these digests, as far as one of them has them. It reports
// whether all groups have one of them now.
func (e *allGroups) bring(digests [][]byte) (known bool, err error) {
	if digests = distinct(digests); len(digests) == 0 {
		return false, nil
	}
	groups := e.withTargets(e.groups())
	replies, err := e.each(groups, fsm.Op{Cmd: scriptExists, Args: append([][]byte{[]byte("SCRIPT"), []byte("EXISTS")}, digests...), Slot: -1})
	if err != nil {
		return false, err
	}
	for i, digest := range digests {
		var lacking []*Group
		for g, reply := range replies {
			if has := items(reply); i >= len(has) || string(has[i]) != ":1\r\n" {
				lacking = append(lacking, groups[g])
			}
		}
		if len(lacking) == 0 {
			known = true
			continue
		}
		load, failed := e.scriptLoader(digest)
		if failed == nil && load != nil {
			_, failed = e.each(lacking, *load)
			known = known || failed == nil
		}
		err = cmp.Or(err, failed)
	}
	return known, err
}

// withTargets adds the shards that a migration is about to give their first slots.
func (e *allGroups) withTargets(groups []*Group) []*Group {
	if e.hold != nil || e.s.fw.opt.Cluster {
		return groups
	}
	for _, mv := range e.s.fw.n.Map().Moves {
		if mv.Ended != 0 {
			continue
		}
		if to := e.s.fw.Of(mv.To); !slices.Contains(groups, to) {
			groups = append(groups, to)
		}
	}
	return groups
}

// scriptLoader returns the step that loads the script with a digest, or nil if no group has it.
func (e *allGroups) scriptLoader(digest []byte) (*fsm.Op, error) {
	replies, err := e.each(e.groups(), fsm.ScriptText(digest))
	if err != nil {
		return nil, err
	}
	for _, r := range replies {
		if r[0] == '$' && !isNull(r) {
			return &fsm.Op{Cmd: scriptLoad, Args: [][]byte{[]byte("SCRIPT"), []byte("LOAD"), bulk(r)}, Slot: -1}, nil
		}
	}
	return nil, nil
}

// distinct sorts words and removes repetitions.
func distinct(words [][]byte) [][]byte {
	slices.SortFunc(words, bytes.Compare)
	return slices.CompactFunc(words, bytes.Equal)
}

// bringToTx gives all groups the scripts that a transaction or ONCE names. It may run at any of them,
// and cannot run again after one of its commands has failed with NOSCRIPT.
func (s *Shards) bringToTx(op *fsm.Op) {
	if scriptCalls[op.Cmd] {
		return
	}
	digests, _ := op.Scripts()
	if len(digests) == 0 {
		return
	}
	for range freeTurns { // until the map is the same before and after
		m := s.fw.n.Map()
		_, _ = (&allGroups{s: s, u: &fsm.Unit{Reply: newReply(2)}}).bring(digests) // else EVALSHA says that it isn't there
		if s.fw.n.Map().Epoch == m.Epoch {
			return
		}
	}
}

const errFlushAcross = "ERR A script that calls FLUSHALL or FLUSHDB cannot have keys in several shards"

// script runs a script that calls FLUSHALL or FLUSHDB, and has the other groups do the same.
func (e *allGroups) script(op *fsm.Op) ([]byte, error) {
	if op.Watch != nil {
		if holds, err := e.watchHolds(op.Watch); err != nil || !holds {
			w := newReply(e.u.Reply.Proto)
			w.NullArray()
			return w.Buf, err
		}
	}
	here, m := e.s.groupOf(op), e.s.fw.n.Map()
	if slices.ContainsFunc(op.Across, func(slot uint16) bool { return m.Slots[slot] != m.Slots[op.Slot] }) {
		return errorReply(errFlushAcross), nil
	}
	all, err := e.do(here, fsm.Everywhere(*op))
	if fsm.ReplyDropped(all) {
		if !m.Level.Has(rules.BoundedReplies) {
			return nil, store.ErrUncertain // The shard may not remember what the script has flushed.
		}
		flushes, err := e.unmetered().do(here, fsm.ScriptFlushes())
		if err != nil || flushes[0] != '*' {
			return nil, store.ErrUncertain
		}
		return all, e.repeatFlushes(here, flushes)
	}
	if err != nil || all[0] != '*' {
		return all, err
	}
	parts := items(all)
	last := len(parts) - 1
	if err := e.repeatFlushes(here, parts[last]); err != nil {
		return nil, err
	}
	if op.Tx == nil {
		return parts[1], nil
	}
	w := newReply(e.u.Reply.Proto)
	w.Array(len(op.Tx))
	for _, r := range parts[1:last] {
		w.Raw(r)
	}
	return w.Buf, nil
}

// repeatFlushes runs the flushes of a script, as fsm.ScriptFlushes lists them, at the other shards.
func (e *allGroups) repeatFlushes(here *Group, flushes []byte) error {
	others := slices.DeleteFunc(slices.Clone(e.hold.groups), func(f *Group) bool { return f == here })
	for _, call := range items(flushes) {
		words := items(call)
		db, _ := strconv.Atoi(string(bulk(words[0]))) // it has written a number
		flush := fsm.Op{DB: db, Slot: -1}
		for _, w := range words[1:] {
			flush.Args = append(flush.Args, bulk(w))
		}
		flush.Cmd = fsm.CommandNamed(flush.Args)
		if _, err := e.each(others, flush); err != nil {
			return store.ErrUncertain
		}
	}
	return nil
}
