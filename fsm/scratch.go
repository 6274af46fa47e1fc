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

// A read whose keys lie in several groups runs on none of them: their values come to the node of the client, and a machine there that
// has nothing else runs the command as a group would. So whatever a command says about types, options and memory, it says here, too.
//
// A table of slots takes longer to make than most commands need. So the machines are used again, and each forgets only the keys
// that it was given.

// keptScratches is how many machines wait for their next command. One that has been used holds about a megabyte for each database.
const keptScratches = 8

// ScratchPool runs commands on values that came from elsewhere. Safe for concurrent use.
type ScratchPool struct {
	opt    Options
	limits *Memory // the node's; a scratch machine takes only the budget of scripts from it
	free   chan *scratch
}

// NewScratchPool returns an empty one. Of the options a machine has those of a group of the node, but for Cluster and what is about one
// group: trackers, limits of its data, steps to skip.
func NewScratchPool(o Options) *ScratchPool {
	limits := o.Memory
	o.Cluster, o.Redirect, o.Tracker, o.Skip, o.Memory, o.Share, o.Loaded = false, nil, nil, nil, nil, nil, nil
	return &ScratchPool{opt: o, limits: limits, free: make(chan *scratch, keptScratches)}
}

// scratch is a machine that has only what it was given.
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

// give takes a machine back that has run a command.
func (p *ScratchPool) give(s *scratch) {
	s.clear()
	select {
	case p.free <- s:
	default:
		s.Drop()
	}
}

// fill puts the values in place.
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

// identify finds out whether a value is the stream of a capture. It asks the key's shard only if the
// last ID counts the entries, which is never so with the IDs that XADD generates.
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
			if k := &s.keys[i]; k.mode.permits(false) {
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

// Movable reports whether the step only reads, and nothing but the values of its keys: then a ScratchPool can run it.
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

// Read runs a unit of Movable steps on the values of its keys, at the time now (Unix ms), and reports true if that was possible: a script
// may want other keys. All keys were there when they were read, so none counts as expired by this node's clock. What others are to
// hear of it they hear from report, which the caller calls when it is sure that the values belong together.
func (p *ScratchPool) Read(u *Unit, values []HeldKey, level rules.Level, now int64, seed uint64) (report func(), ok bool, err error) {
	s := p.take()
	defer p.give(s)
	if err := p.fill(s, level, values); err != nil {
		return nil, false, err
	}
	a := &attempt{}
	return a.notify, s.read(u, before(values, now), seed, a), nil
}

// before returns a time at which no value has expired, now if that is one.
func before(values []HeldKey, now int64) int64 {
	for i := range values {
		if at := values[i].ExpireAt; at != 0 {
			now = min(now, at-1)
		}
	}
	return now
}

// Blocked is a blocking command that has found nothing.
type Blocked struct {
	Op      Op       // to run from now on
	Keys    [][]byte // at which there can be something for it
	Timeout int64    // ms; 0: for ever

	wait Wait
}

// Wait runs a blocking command on the values of its keys and returns what it waits for; nil: it doesn't wait, as there is
// something for it or something is wrong. Nothing that it does counts. If it has waited before, waited is what for. Then the error
// reply may come with it that ends the wait because a key is gone.
func (p *ScratchPool) Wait(o *Op, waited *Blocked, values []HeldKey, level rules.Level, now int64) (b *Blocked, gone []byte, err error) {
	s := p.take()
	defer func() {
		if v := recover(); v != nil {
			panics.Report(v, "in", "a blocking command")
			s.Drop() // the group that runs it will see to that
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
	s.now = before(values, now)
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
	b = &Blocked{Op: Op{Cmd: o.Cmd, Args: w.args, DB: o.DB, Slot: o.Slot, Across: slices.Clone(o.Across), NoTouch: o.NoTouch, RunAs: o.RunAs}, Timeout: w.wait.Timeout, wait: w.wait}
	for _, k := range w.keys {
		b.Keys = append(b.Keys, []byte(k.key))
	}
	w.Withdraw()
	return b, nil, nil
}

// beyond ends a script that uses a key which its cross-shard read does not watch. It then runs as a
// transaction.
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
