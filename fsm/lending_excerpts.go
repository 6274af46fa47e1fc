package fsm

import (
	"github.com/quorate/quorate/rules"
)

// For a cross-shard command such as LMOVE, a shard sends only an excerpt of a collection: the
// elements that the command can reach, as declared by its Extents. The changed excerpt cannot
// replace the value, so that shard gets the effects instead, as commands that repeat the change.
//
// The coordinating shard runs the command on the excerpts. Each of its effects concerns one key, or
// can be split so that it does. An effect on an excerpt goes into the write-back, the message that
// returns the changes to that key's shard and unlocks the key. One on the coordinating shard's own
// key goes to its feed, which serves Redis replicas, append-only files and other regions. A value
// that was transferred whole needs no effects, because it is written back whole.

// splitsEffects reports whether a write must run through runSplit. It must have Extents and use a
// key of another shard. Splitting is then necessary if a shard has sent less than a whole value
// (hasKept). It also serves a feed, which would otherwise get the whole new values of this shard's
// own keys (runMixed).
func (l *KeyLoans) splitsEffects(c *frame, cmd *Command) bool {
	return cmd.Extents != nil && l.mixes(cmd, c.Args, c.DB) && (l.step.hasKept || l.m.feed != nil && l.m.runs.Has(rules.Delegation))
}

// runSplit runs a write, and sends each of its effects to the shard or feed that needs it. To
// intercept them, it replaces the feed with one that only calls an effectSplitter.
func (l *KeyLoans) runSplit(c *frame, cmd *Command) {
	m, b, extents := l.m, l.step, cmd.Extents(c.Args)
	s := &effectSplitter{feed: m.feed, repeats: len(extents) > 0 && extents[0].Repeat != nil}
	s.region = Region{m}
	b.command++
	m.feed = &feed{mute: true, tap: s.add}
	runFed(c, cmd)
	m.feed = s.feed
	// If the effects depend on elements outside the excerpts, the shard of each changed key runs
	// Extent.Repeat instead: the same command for that key alone. XREADGROUP needs this.
	for _, x := range extents {
		if k := b.keys[watchedKey{c.DB, string(x.Key)}]; s.repeats && k != nil && k.sent == sendsExcerpt && k.command == b.command {
			b.repeat(k.participant, c.DB, x.Repeat)
		}
	}
}

// noteQuiet records that the running command has changed a key in a way that WATCH ignores, as
// XREADGROUP does. It marks an excerpt with the command's number, by which runSplit finds the keys
// that need Extent.Repeat. b may be nil.
func (b *runningTx) noteQuiet(db int, key []byte) {
	if b.sent(db, key) == sendsExcerpt {
		b.keys[watchedKey{db, string(key)}].command = b.command
	}
}

// effectSplitter distributes the effects of one command. It implements call.Effect.
type effectSplitter struct {
	effect
	feed    *feed // For the shard's own keys. It may be nil.
	repeats bool  // See Extent.Repeat.
}

// add receives one effect of the command, and routes it, in parts if it has several keys.
func (s *effectSplitter) add(db int, args [][]byte) {
	// An active-active database replicates records of what each write has changed
	// (region_mutations.go). They are derived from the whole effect, so its parts must add none.
	if s.region.State().Merges() {
		s.region.effect(db, args)
		defer s.region.suppressMutations()()
	}
	s.db = db
	cmd := findWrite(args)
	if keys, _ := cmd.AppendKeys(nil, args); len(keys) > 1 {
		cmd.Split(s, args)
	} else {
		s.route(args[keys[0]], args)
	}
}

// Send implements call.Effect.
func (s *effectSplitter) Send(args ...[]byte) { s.route(args[1], args) }

func (s *effectSplitter) route(key []byte, args [][]byte) {
	b := s.region.m.KeyLoans.step
	switch k := b.keys[watchedKey{s.db, string(key)}]; {
	case k == nil && s.feed != nil:
		s.feed.add(s.db, args...)
	case k != nil && k.sent == sendsExcerpt && !s.repeats:
		b.repeat(k.participant, s.db, args)
	}
}
