package fsm

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file runs cross-shard reads. The client's node fetches the values, loads them into an empty
// scratch machine, and runs the command there. Replies and errors are therefore the same as in a
// shard.
//
// Creating a machine's slot tables takes longer than most commands. The machines are therefore
// pooled, and only the loaded keys are deleted after each use.

// keptScratches limits the idle machines. Each holds about a megabyte per database that it has
// used.
const keptScratches = 8

// ScratchPool runs commands on values that were fetched from shards. It is safe for concurrent use.
type ScratchPool struct {
	opt    Options
	limits *Memory // the node's; a scratch machine takes only the budget of scripts from it
	free   chan *scratch
}

// NewScratchPool returns an empty pool. o are the options of the node's shards. It ignores Cluster
// and those that concern a single shard, such as the tracker and the memory limit.
func NewScratchPool(o Options) *ScratchPool {
	limits := o.Memory
	o.Cluster, o.Redirect, o.Tracker, o.Skip, o.Memory, o.Share, o.Loaded = false, nil, nil, nil, nil, nil, nil
	return &ScratchPool{opt: o, limits: limits, free: make(chan *scratch, keptScratches)}
}

// scratch is a machine that holds only the keys of one read.
type scratch struct {
	*Machine
	given  map[watchedKey]struct{}
	keys   []HeldKey
	limits *Memory // see ScratchPool

	secondary bool // It has a capture's stream from a secondary region.
}

func (p *ScratchPool) take() *scratch {
	select {
	case s := <-p.free:
		return s
	default:
		s := &scratch{Machine: New(p.opt)}
		s.scratch, s.limits = s, p.limits
		return s
	}
}

// give clears a machine and returns it to the pool.
func (p *ScratchPool) give(s *scratch) {
	s.clear()
	select {
	case p.free <- s:
	default:
		s.Drop()
	}
}

// fill loads the values into a machine.
func (p *ScratchPool) fill(s *scratch, level rules.Level, values []HeldKey) error {
	s.level, s.runs = level, level
	for i := range values {
		h := &values[i]
		s.keys = append(s.keys, HeldKey{DB: h.DB, Key: h.Key, mode: h.mode})
		if h.Value == nil {
			continue
		}
		slot := hashslot.Of(h.Key)
		v, err := h.value()
		if err != nil {
			return err
		}
		if err := p.identify(s, h, &v); err != nil {
			return err
		}
		s.ks.Add(h.DB, slot, h.Key, v)
		if h.ExpireAt != 0 {
			s.ks.SetExpire(h.DB, slot, h.Key, h.ExpireAt)
		}
	}
	s.ks.Settle()
	return nil
}

// identify finds out whether a value is the stream of a change capture (CHANGES CREATE), and if so,
// gives the machine its definition. Reading such a stream requires permission for all keys that the
// capture records, which the machine could not check otherwise.
//
// Finding out takes a request to the key's shard, so it asks only if the sequence part of the last
// ID equals the number of entries ever added, as it does in a capture's stream. That is never so
// with the IDs that XADD generates.
func (p *ScratchPool) identify(s *scratch, h *HeldKey, v *keyspace.Value) error {
	if v.Kind() != keyspace.KindStream || p.opt.CaptureAt == nil || !s.level.Has(rules.Captures) {
		return nil
	}
	if added := v.Stream().Added(); added == 0 || v.Stream().LastID().Seq != uint64(added) {
		return nil
	}
	def, secondary, err := p.opt.CaptureAt(h.DB, h.Key)
	if def != nil {
		if s.secondary = secondary; s.captures.streams == nil {
			s.captures.streams = map[watchedKey]*catalog.Capture{}
		}
		s.captures.streams[watchedKey{h.DB, string(h.Key)}] = def
		captureStreams{s.Captures()}.listNames()
	}
	return err
}

func (s *scratch) clear() {
	for i := range s.keys {
		k := &s.keys[i]
		s.ks.Delete(k.DB, hashslot.Of(k.Key), k.Key)
	}
	s.ks.Settle()
	clear(s.keys)
	s.captures, s.secondary = captureState{}, false
	s.keys, s.given, s.now, s.frame = s.keys[:0], nil, 0, frame{}
}

// has reports whether the machine was given the value of a key, or was told that there is none.
func (s *scratch) has(db int, key []byte) bool {
	if s.given == nil {
		s.given = make(map[watchedKey]struct{}, len(s.keys))
		for i := range s.keys {
			if k := &s.keys[i]; k.mode.permits(false) { // Its value was not left out.
				s.given[watchedKey{k.DB, string(k.Key)}] = struct{}{}
			}
		}
	}
	_, there := s.given[watchedKey{db, string(key)}]
	return there
}

// exceeds reports whether a command that a script calls may look at a key for which has is false.
func exceeds(cmd *Command, args [][]byte, db int, has func(db int, key []byte) bool) bool {
	if !movable(cmd, args) {
		return true
	}
	var buf [16]int
	keys, _ := cmd.AppendKeys(buf[:0], args)
	for _, k := range keys {
		if !has(db, args[k]) {
			return true
		}
	}
	return false
}

// movable reports whether a command can run wherever the values of its keys are.
func movable(c *Command, args [][]byte) bool {
	if c.Read == nil || c.Bound {
		return false
	}
	var buf [16]int
	if keys, _ := c.AppendKeys(buf[:0], args); len(keys) == 0 {
		return false // it asks about all keys
	}
	return c.ByPattern == nil || !c.ByPattern(args)
}

// Movable reports whether the operation only reads the values of its keys, so that a ScratchPool
// can run it. A command that derives keys from a pattern, such as SORT_RO with BY, qualifies only
// after an earlier attempt has found such keys (Also).
func (o *Op) Movable() bool {
	if o.Cmd != nil {
		return movable(o.Cmd, o.Args) || o.Cmd.Read != nil && o.looksUp() && len(o.Also) > 0
	}
	for i := range o.Tx {
		if c := o.Tx[i].Cmd; c != nil && !movable(c, o.Tx[i].Args) {
			return false
		}
	}
	return o.Tx != nil && o.Watch == nil
}

// Read runs a batch of Movable operations on values, at the time now (Unix ms). ok is false if that
// was not possible, as when a script needs other keys. The keys existed when they were fetched, so
// none is treated as expired. report sends the read's notifications. Call it only after confirming
// that the values are from one point in time.
func (p *ScratchPool) Read(u *Unit, values []HeldKey, level rules.Level, now int64, seed uint64) (report func(), ok bool, err error) {
	s := p.take()
	defer p.give(s)
	if err := p.fill(s, level, values); err != nil {
		return nil, false, err
	}
	a := &attempt{}
	return a.notify, s.read(u, beforeExpiry(values, now), seed, a), nil
}

// beforeExpiry returns the latest time up to now at which none of the values has expired.
func beforeExpiry(values []HeldKey, now int64) int64 {
	for i := range values {
		if at := values[i].ExpireAt; at != 0 {
			now = min(now, at-1)
		}
	}
	return now
}

// Blocked is a blocking command that has found nothing.
type Blocked struct {
	Op      Op       // The command to run in later attempts.
	Keys    [][]byte // The keys on which it blocks.
	Timeout int64    // In milliseconds, or 0 for none.

	wait Wait
}

// Wait tries a blocking command on values, discards its effects, and returns what it would block
// on. No single shard can tell that if the keys are in several, so the client's node uses the
// result to decide whether to run the command or to wait.
//
// b is nil if the command can be served or fails. waited may be a previous result for the same
// command. gone may then be the error reply that ends its wait because a key was deleted.
func (p *ScratchPool) Wait(o *Op, waited *Blocked, values []HeldKey, level rules.Level, now int64) (b *Blocked, gone []byte, err error) {
	s := p.take()
	defer func() {
		if v := recover(); v != nil {
			panics.Report(v, "in", "a blocking command")
			s.Drop() // The shard that runs the command will handle the panic.
			return
		}
		p.give(s)
	}()
	if err := p.fill(s, level, values); err != nil {
		return nil, nil, err
	}
	reply := &resp.Writer{Proto: 2}
	if waited != nil {
		for _, key := range waited.Keys {
			if text := waitError(&waited.wait, string(key), s.ks.DB(o.DB).Find(hashslot.Of(key), key)); text != "" {
				reply.Error(text)
				return nil, reply.Buf, nil
			}
		}
	}
	s.now = beforeExpiry(values, now)
	s.setClock()
	w := &Waiter{}
	step := Op{Cmd: o.Cmd, Args: o.Args, DB: o.DB, Slot: -1}
	if o.RunAs != nil {
		step.RunAs = &RunAs{Rules: o.RunAs.Rules} // The real run reports a denial.
	}
	s.runCmd(&step, reply, w, NewRand(1))
	if w.found {
		return nil, nil, nil
	}
	return blockedOf(o, w), nil, nil
}

// WaitOfWrite returns what a blocking write would wait for, which its arguments alone determine. It
// returns nil for other commands, and for invalid arguments.
func (p *ScratchPool) WaitOfWrite(o *Op, level rules.Level, now int64) *Blocked {
	if !o.Writes() || o.Cmd.Wait == nil {
		return nil
	}
	s := p.take()
	defer p.give(s)
	s.level, s.runs = level, level
	c := s.probe(o.DB, o.Args, now)
	wait, ok := o.Cmd.Wait(&c.ReadCall)
	if !ok {
		return nil
	}
	w := &Waiter{}
	s.Waiting.waiters.add(w, c, o.Cmd, &wait)
	return blockedOf(o, w)
}

// blockedOf describes a waiter in a scratch machine, and withdraws it.
func blockedOf(o *Op, w *Waiter) *Blocked {
	b := &Blocked{Timeout: w.wait.Timeout, wait: w.wait, Op: Op{
		Cmd: o.Cmd, Args: w.Args(), DB: o.DB, Slot: o.Slot, Across: slices.Clone(o.Across), NoTouch: o.NoTouch, RunAs: o.RunAs,
	}}
	for _, k := range w.keys {
		b.Keys = append(b.Keys, []byte(k.key))
	}
	w.Withdraw()
	return b
}

// beyond reports whether a script in a cross-shard read must end, because its next command may use
// a key that the read does not cover. The read covers the values in the scratch machine or, if a
// shard answers the script itself, the declared keys. The attempt is marked as if the script had
// written, so that it runs again as a transaction.
func (h *scriptHost) beyond(args [][]byte) bool {
	has, a := h.declares, h.read.attempt
	if s := h.read.m.scratch; s != nil {
		has = s.has
	} else if a == nil || !a.declaredOnly {
		return false
	}
	a.wrote = a.wrote || exceeds(h.cmd, args, h.db, has)
	return a.wrote
}

func (h *scriptHost) declares(db int, key []byte) bool {
	return db == h.read.DB && slices.ContainsFunc(h.script.Keys, func(k []byte) bool { return bytes.Equal(k, key) })
}
