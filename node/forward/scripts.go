package forward

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// Clients see one script cache, but EVAL caches a script only in the shard of its keys, and a new
// shard starts with none. When EVALSHA misses, the script is therefore copied from a shard that has
// it. Broadcasting every new script would cost an entry in every log, although many scripts are
// called only once.
//
// This file also runs scripts that flush all shards, while the cluster's feature level is below
// rules.AllKeysLock. From that level on, locked.go runs them.

// learn remembers the undeclared keys that a script turned out to need, so that later calls can
// lock them in advance (scripts_patterns.go). Cluster mode has no use for them, because a call
// whose declared keys are in one shard bypasses Shards there.
func (s *Shards) learn(op *fsm.Op, keys []fsm.NeededKey) {
	if !s.fw.opt.Cluster {
		s.patterns.learn(op, keys)
	}
}

// groupOf returns the shard of a single-shard operation, or the first shard if it has no keys.
func (s *Shards) groupOf(op *fsm.Op) *Group {
	if op.Slot < 0 {
		return s.fw.first
	}
	return s.fw.Of(s.fw.n.Map().Slots[op.Slot])
}

func errorReply(text string) []byte { return []byte("-" + text + "\r\n") }

func isError(reply []byte) bool { return len(reply) > 0 && reply[0] == '-' }

var scriptLoad, scriptExists = fsm.CommandOf("SCRIPT LOAD"), fsm.CommandOf("SCRIPT EXISTS")

// shareScripts copies the scripts with these digests to the shards that lack them. It reports
// whether at least one of the scripts is now in all shards.
func (e *allGroups) shareScripts(digests [][]byte) (known bool, err error) {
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

// withTargets adds the shards that a migration is about to give their first slots. Otherwise,
// EVALSHA could fail with NOSCRIPT if its key moved there after the script was copied.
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

// scriptLoader returns a SCRIPT LOAD for the script with a digest, or nil if no shard has it.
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

// shareTxScripts gives all shards the scripts that a transaction or a ONCE command names, before it
// runs. It may run at any shard, and unlike a lone EVALSHA, it cannot be retried after one of its
// commands has failed with NOSCRIPT.
func (e *allGroups) shareTxScripts(op *fsm.Op) {
	if scriptCalls[op.Cmd] {
		return
	}
	digests, _ := op.Scripts()
	if len(digests) == 0 {
		return
	}
	const maxMapChanges = 30
	own := e.unmetered()
	own.u.ReadOnly = false    // Copying a script is a write, but read-only clients need it too.
	for range maxMapChanges { // Repeat if the slot map changes meanwhile.
		m := e.s.fw.n.Map()
		_, _ = own.shareScripts(digests) // On failure, EVALSHA replies NOSCRIPT.
		if e.s.fw.n.Map().Epoch == m.Epoch {
			return
		}
	}
}

const errFlushAcross = "ERR A script that calls FLUSHALL or FLUSHDB cannot have keys in several shards"

// script runs a script that calls FLUSHALL or FLUSHDB in its own shard, and repeats the flushes in
// the others. The caller holds the lock on all keys. The shard appends a list of the flushes to the
// reply (see fsm.Everywhere). If it has dropped that reply for lack of memory, the list is fetched
// separately.
func (e *allGroups) script(op *fsm.Op) ([]byte, error) {
	if op.Watch != nil {
		if holds, err := e.watchIntact(op.Watch); err != nil || !holds {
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
	// The list includes calls with invalid options, which have failed in the script too.
	refusal := func(r []byte) bool { return isError(r) && !hasPrefix(r, "-ERR syntax error") }
	for _, call := range items(flushes) {
		words := items(call)
		db, _ := strconv.Atoi(string(bulk(words[0]))) // The shard always sends a number.
		flush := fsm.Op{DB: db, Slot: -1}
		for _, w := range words[1:] {
			flush.Args = append(flush.Args, bulk(w))
		}
		flush.Cmd = fsm.CommandNamed(flush.Args)
		if replies, err := e.each(others, flush); err != nil || slices.ContainsFunc(replies, refusal) {
			return store.ErrUncertain
		}
	}
	return nil
}
