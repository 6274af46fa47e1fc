package lending

import (
	"flag"
	"fmt"
	"strings"
	"testing"
)

var long = flag.Bool("lending.long", false, "search the cases that take minutes, too")

const (
	maxTx, maxOne, maxGroups, maxKeys = 3, 3, 4, 4 // transactions, commands on one group, groups, keys
	nowhere                           = 9          // a slot that is between two groups
	all                               = 9          // lenders are asked
)

// What a command does with a key. All return what was there.
const (
	add   = iota // append the command's number
	get          // only read
	del          // delete
	watch        // EXEC may run only if the key is as it was at WATCH
)

type use struct{ key, do int }

// testCase is what happens, in any order.
type testCase struct {
	name      string
	groups    []u      // group of each key
	txs, ones [][]use  // transactions over groups; commands on one group
	read      []int    // keys of a read by the double look
	moves     [][2]int // key, to group
	expires   int      // key+1 that has a time to live
	dup, drop u        // how many messages are repeated and lost
	atOnce    u        // transactions (bits) that ask all lenders at the same time
	first     u        // transactions (bits) that have their turn at the first lender, and then ask all others at the same time, which keep them for a moment
	stays     u        // transactions (bits) whose home is the group of their first key: its value is large
	after     []int    // of each transaction: one of the same node, from 1 on, for whose answer it waits there; 0: none
	together  u        // commands (bits) that run with the loan of the first transaction, behind it
	calm      bool     // nobody dies and nobody asks: then all must finish by itself
	long      bool     // it has very many states
	without   []string // rules, without each of which this case must fail
}

type u = uint16 // no other type in a state, so that it has no gaps and can be hashed as bytes

// tx is a transaction: its coordinator, its messages on their way (how many copies), and what home knows of it.
type tx struct {
	phase, before, answered     u            // before: who had an answer when it began
	plan, got, out              [maxKeys]u   // of each key: group, value read, value afterwards
	home, next                  u            // next: group that is to lend now
	loans, loan, used           [maxGroups]u // at each lender: loans so far, the present one's number; the one that ran
	lend, ask, ran, never, back [maxGroups]u // messages to or from each lender
	run                         u            // message to home
	word, owed, over            u            // home: what became of it, to whom values are owed, its time is over
}

const ( // phases
	idle = iota
	watched
	lending
	running
	finished
	dead
)
const ( // words of home, and answers to clients
	none = iota
	yes  // has run
	no   // never will
)

type state struct {
	val, lent, at, past [maxKeys]u // past: by the clock of this group the key's time is over
	tx                  [maxTx]tx
	one                 [maxOne]struct {
		done, before u
		got          [2]u
	}
	first, second, dirty u // the double look: keys seen once, twice, changed in between
	rgot                 [maxKeys]u
	rdone, rbefore       u
	moved, dup, drop     u
}

var (
	c   testCase
	off string // the rule that is missing
)

func rule(name string) bool { return off != name }

// write changes a key's value, which the double look notices.
func (s *state) write(k int, v u) {
	s.val[k] = v
	s.dirty |= s.first & (1 << k)
}

func apply(v u, do, number int) u {
	switch do {
	case add:
		return v<<3 | u(number)
	case del:
		return 0
	}
	return v
}

// answered returns the set of commands whose clients have an answer.
func (s *state) answered() (m u) {
	for i := range c.txs {
		if s.tx[i].answered == yes {
			m |= 1 << i
		}
	}
	for i := range c.ones {
		m |= s.one[i].done << (maxTx + i)
	}
	if s.rdone == yes {
		m |= 1 << (maxTx + maxOne)
	}
	return m
}

// keys calls f for each key that transaction i has in group g.
func (s *state) keys(i int, g u, f func(j int, k int, do int)) {
	for j, x := range c.txs[i] {
		if s.tx[i].plan[j] == g {
			f(j, x.key, x.do)
		}
	}
}

// begin chooses home and asks the first lender.
func (s *state) begin(i int) {
	t := &s.tx[i]
	t.before = s.answered()
	t.home = 0
	for j, x := range c.txs[i] {
		if t.plan[j] = s.at[x.key]; t.plan[j] > t.home {
			t.home = t.plan[j]
		}
	}
	if c.stays>>i&1 == 1 || !rule("lend in the order of IDs") {
		t.home = t.plan[0]
	}
	t.phase = lending
	if !rule("run after all have lent") {
		for j, x := range c.txs[i] {
			if g := t.plan[j]; g != t.home {
				t.got[j], t.lend[g], t.used[g] = s.val[x.key], 1, 1
			}
		}
		t.phase, t.run = running, 1
		return
	}
	if c.atOnce>>i&1 == 0 {
		s.proceed(i, 0)
		return
	}
	s.askAll(i)
}

// askAll asks all lenders that haven't lent yet.
func (s *state) askAll(i int) {
	t := &s.tx[i]
	t.next = all
	for _, g := range t.plan[:len(c.txs[i])] {
		if g != t.home && t.used[g] == 0 {
			t.lend[g] = 1
		}
	}
	s.proceed(i, 0)
}

// waits reports whether the coordinator waits for an answer of lender g.
func (t *tx) waits(g u) bool {
	return t.phase == lending && (t.next == g || t.next == all && t.used[g] == 0)
}

// proceed asks the next lender from group g on, or home.
func (s *state) proceed(i int, g u) {
	t := &s.tx[i]
	for ; g < maxGroups; g++ {
		for j := range c.txs[i] {
			switch {
			case t.plan[j] != g || g == t.home:
			case t.next != all:
				t.next, t.lend[g] = g, 1
				return
			case t.used[g] == 0:
				return
			}
		}
	}
	t.phase, t.run = running, 1
}

// refused ends a transaction that hasn't run and never will: its coordinator gives the keys back.
func (s *state) refused(i int) {
	t := &s.tx[i]
	if t.phase == lending || t.phase == running {
		t.phase, t.answered = finished, no
		for g := range t.loan {
			if t.loan[g] != 0 {
				t.never[g] = 1
			}
		}
	}
}

// readable reports whether others may read a key: it isn't lent, or only to be read. One with a time to live may
// come back deleted.
func (s *state) readable(k int) bool {
	if s.lent[k] == 0 {
		return true
	}
	for _, x := range c.txs[s.lent[k]-1] {
		if x.key == k {
			return (x.do == get || x.do == watch) && (k != c.expires-1 || !rule("keys with a time to live aren't shared"))
		}
	}
	return false
}

func (s *state) free(i int, g u) {
	s.tx[i].loan[g] = 0
	for k := range s.lent {
		if s.lent[k] == u(i+1) && (s.at[k] == g) {
			s.lent[k] = 0
		}
	}
}

// next calls emit for each state that can follow.
func (s state) next(emit func(string, state)) {
	step := func(name string, f func(n *state)) { n := s; f(&n); emit(name, n) }
	for i := range c.txs {
		s.nextTx(i, step)
	}
	for i, uses := range c.ones { // a command on one group: it waits for lent keys
		free := s.one[i].done == 0 && c.together>>i&1 == 0
		for _, x := range uses {
			free = free && s.at[x.key] != nowhere && (s.lent[x.key] == 0 || x.do == get && s.readable(x.key) ||
				x.do == del && !rule("FLUSHALL waits for loans"))
		}
		if free {
			step(fmt.Sprintf("command %d runs", maxTx+i+1), func(n *state) {
				o := &n.one[i]
				o.before, o.done = s.answered(), 1
				for j, x := range uses {
					o.got[j] = s.val[x.key]
					if v := apply(s.val[x.key], x.do, maxTx+i+1); x.do != get {
						n.write(x.key, v)
					}
				}
			})
		}
	}
	s.nextRead(step)
	if int(s.moved) < 2*len(c.moves) { // a slot leaves its group, and arrives
		k, to := c.moves[s.moved/2][0], c.moves[s.moved/2][1]
		if s.moved%2 == 1 {
			step(fmt.Sprintf("key %d arrives at group %d", k, to), func(n *state) { n.at[k] = u(to); n.moved++ })
		} else if s.lent[k] == 0 || !rule("a slot moves when its loans are back") {
			step(fmt.Sprintf("key %d leaves group %d", k, s.at[k]), func(n *state) {
				n.at[k], n.lent[k] = nowhere, 0
				n.moved++
				n.dirty |= n.first & (1 << k)
			})
		}
	}
	if k := c.expires - 1; k >= 0 {
		for _, g := range c.groups {
			if s.past[g] == 0 {
				step(fmt.Sprintf("by the clock of group %d key %d is over", g, k), func(n *state) { n.past[g] = 1 })
			}
		}
		if s.past[s.at[k]] == 1 && s.lent[k] == 0 && s.val[k] != 0 {
			step("it expires", func(n *state) { n.write(k, 0) })
		}
	}
}

func (s *state) nextTx(i int, step func(string, func(*state))) {
	t := &s.tx[i]
	say := func(format string, a ...any) string { return fmt.Sprintf("T%d: ", i+1) + fmt.Sprintf(format, a...) }
	guarded := -1
	for j, x := range c.txs[i] {
		if x.do == watch {
			guarded = j
		}
	}
	switch t.phase {
	case idle:
		if len(c.after) > 0 && c.after[i] > 0 && s.tx[c.after[i]-1].phase < finished {
			break
		}
		if guarded >= 0 {
			if k := c.txs[i][guarded].key; s.lent[k] == 0 {
				step(say("WATCH"), func(n *state) { n.tx[i].phase, n.tx[i].got[guarded] = watched, s.val[k] })
			}
			break
		}
		fallthrough
	case watched:
		ready := true
		for _, x := range c.txs[i] {
			ready = ready && s.at[x.key] != nowhere
		}
		if ready {
			step(say("begins"), func(n *state) { n.begin(i) })
		}
	case lending, running:
		if !c.calm {
			step(say("its coordinator dies"), func(n *state) { n.tx[i].phase = dead })
		}
		if !c.calm && t.phase == lending {
			step(say("its coordinator gives up"), func(n *state) { n.refused(i) })
		}
	}
	for g := range u(maxGroups) {
		s.nextLender(i, g, step, say)
	}
	if t.run > 0 {
		s.nextRun(i, step, say)
	}
	if !c.calm && t.phase != idle && t.over == 0 {
		step(say("its time is over at home"), func(n *state) {
			t := &n.tx[i]
			if t.over = 1; t.owed == 0 {
				t.word = none // needs no memory any more
			}
		})
	}
}

func (s *state) nextLender(i int, g u, step func(string, func(*state)), say func(string, ...any) string) {
	t := &s.tx[i]
	if t.lend[g] > 0 {
		here, free, same, waits := true, true, true, true
		s.keys(i, g, func(j, k, do int) {
			here = here && s.at[k] == g
			free = free && s.lent[k] == 0
			waits = waits && (s.lent[k] == 0 || len(c.after) > 0 && s.lent[k] == u(c.after[i])) // that one has its answer, and its keys come back by themselves
			same = same && (do != watch || s.val[k] == t.got[j])
		})
		switch {
		case t.loan[g] != 0: // asked twice
			step(say("group %d has lent already", g), func(n *state) { n.tx[i].lend[g]-- })
		case !here || free && !same || !free && !waits && c.atOnce>>i&1 == 1 && rule("who asks all at once waits for nobody else"):
			step(say("group %d doesn't lend", g), func(n *state) {
				n.tx[i].lend[g]--
				if t.waits(g) { // else it is an old message
					n.refused(i)
				}
			})
		case free:
			step(say("group %d lends", g), func(n *state) {
				t := &n.tx[i]
				t.lend[g]--
				t.loans[g]++
				t.loan[g] = t.loans[g]
				wanted := t.waits(g)
				n.keys(i, g, func(j, k, do int) {
					if do != watch || rule("watched keys are lent, too") {
						n.lent[k] = u(i + 1)
					}
					if wanted {
						t.got[j] = n.val[k]
					}
				})
				switch {
				case wanted && t.next == all:
					t.used[g] = t.loan[g]
					n.proceed(i, 0)
				case wanted && c.first>>i&1 == 1:
					t.used[g] = t.loan[g]
					n.askAll(i)
				case wanted:
					t.used[g] = t.loan[g]
					n.proceed(i, g+1)
				case t.phase == finished: // the coordinator has no use for it
					t.never[g] = 1
				}
			})
		case c.first>>i&1 == 1 && t.next == all && rule("who has keys out of turn waits only for a moment"):
			step(say("group %d has kept it for a moment", g), func(n *state) {
				n.tx[i].lend[g]--
				n.refused(i)
			})
		}
	}
	if t.ran[g] > 0 {
		step(say("group %d gets the new values", g), func(n *state) {
			t := &n.tx[i]
			t.ran[g]--
			t.back[g] = 1
			if t.loan[g] != 0 && (t.loan[g] == t.used[g] || !rule("a loan has a number")) {
				n.keys(i, g, func(j, k, do int) {
					changed := do == add || do == del || k == c.expires-1 // that one perhaps by expiry
					if changed && n.at[k] == g && t.out[j] != n.val[k] {
						n.write(k, t.out[j])
					}
				})
			}
			n.free(i, g)
		})
	}
	if t.never[g] > 0 {
		step(say("group %d hears that it never runs", g), func(n *state) { n.tx[i].never[g]--; n.free(i, g) })
	}
	if t.back[g] > 0 {
		step(say("home hears that group %d has the values", g), func(n *state) {
			t := &n.tx[i]
			t.back[g]--
			if t.owed &^= 1 << g; t.owed == 0 && (t.over == 1 || !rule("home remembers who has run")) {
				t.word = none
			}
		})
	}
	if t.owed>>g&1 == 1 && t.ran[g]+t.back[g] == 0 && rule("home offers what it owes again") {
		step(say("home offers group %d the values again", g), func(n *state) { n.tx[i].ran[g] = 1 })
	}
	if t.loan[g] != 0 && t.ask[g]+t.ran[g]+t.never[g] == 0 && !c.calm {
		if !rule("only home ends a loan") {
			step(say("group %d takes its keys back", g), func(n *state) { n.free(i, g) })
		}
		step(say("group %d asks home", g), func(n *state) { n.tx[i].ask[g] = 1 })
	}
	if t.ask[g] > 0 {
		step(say("home answers group %d", g), func(n *state) {
			t := &n.tx[i]
			t.ask[g]--
			if t.owed>>g&1 == 1 {
				t.ran[g] = 1
				return
			}
			t.never[g] = 1 // or this loan came after the one that ran
			if t.word == none && t.over == 0 && rule("home remembers its no") {
				t.word = no
			}
		})
	}
	for _, m := range []func(*tx) *u{ // the network
		func(t *tx) *u { return &t.lend[g] }, func(t *tx) *u { return &t.ran[g] }, func(t *tx) *u { return &t.never[g] },
		func(t *tx) *u { return &t.back[g] },
	} {
		s.net(i, m, step, say)
	}
}

func (s *state) net(i int, m func(*tx) *u, step func(string, func(*state)), say func(string, ...any) string) {
	if *m(&s.tx[i]) == 1 && s.dup > 0 {
		step(say("a message is doubled"), func(n *state) { n.dup--; *m(&n.tx[i]) = 2 })
	}
	if *m(&s.tx[i]) > 0 && s.drop > 0 {
		step(say("a message is lost"), func(n *state) { n.drop--; *m(&n.tx[i])-- })
	}
}

// nextRun is home's entry that runs the transaction: the moment that counts.
func (s *state) nextRun(i int, step func(string, func(*state)), say func(string, ...any) string) {
	t := &s.tx[i]
	s.net(i, func(t *tx) *u { return &t.run }, step, say)
	here, free, same := true, true, true
	s.keys(i, t.home, func(j, k, do int) {
		here = here && s.at[k] == t.home
		free = free && s.lent[k] == 0
		same = same && (do != watch || s.val[k] == t.got[j])
	})
	switch {
	case t.word != none || t.over == 1 && rule("a late run is refused"):
		step(say("home refuses to run it"), func(n *state) {
			n.tx[i].run--
			if t.word != yes {
				n.refused(i)
			}
		})
		return
	case !here || free && !same || !free && c.stays>>i&1 == 1 && rule("only the highest home waits"):
		step(say("home can't run it"), func(n *state) { n.tx[i].run--; n.tx[i].word = no; n.refused(i) })
		return
	case !free:
		return
	}
	alone := func(n *state) {
		t := &n.tx[i]
		t.run--
		t.word = yes
		for j, x := range c.txs[i] {
			if t.plan[j] == t.home {
				t.got[j] = n.val[x.key]
				if x.do != get && x.do != watch {
					n.write(x.key, apply(n.val[x.key], x.do, i+1))
				}
				continue
			}
			t.owed |= 1 << t.plan[j]
			t.out[j] = apply(t.got[j], x.do, i+1)
			if x.key == c.expires-1 && n.past[t.home] == 1 { // expired by home's clock
				if t.got[j] = 0; rule("what home saw expired is deleted") {
					t.out[j] = 0
				}
			}
		}
	}
	run := func(n *state) {
		alone(n)
		if i == 0 {
			n.runTogether()
		}
	}
	if t.phase == running {
		step(say("home runs it, and the client has its answer"), func(n *state) {
			run(n)
			t := &n.tx[i]
			t.phase, t.answered = finished, yes
			for g := range t.ran {
				t.ran[g] = t.owed >> g & 1
			}
		})
	}
	if !c.calm {
		step(say("home runs it, and its coordinator is dead"), func(n *state) {
			run(n)
			if n.tx[i].phase == running {
				n.tx[i].phase, n.tx[i].answered = dead, yes // the client may have heard just before
			}
		})
	}
}

// runTogether runs the commands that go together with the first transaction, in the same entry. They came before it began.
func (s *state) runTogether() {
	t, before := &s.tx[0], *s
	for i, uses := range c.ones {
		if c.together>>i&1 == 0 {
			continue
		}
		o := &s.one[i]
		o.before, o.done = t.before, 1
		for j, x := range uses {
			for at, of := range c.txs[0] {
				values, seen := &t.out[at], before.tx[0].out[at]
				if of.key != x.key {
					continue
				}
				if t.plan[at] == t.home {
					values, seen = &s.val[x.key], before.val[x.key]
				}
				if rule("each sees what those before it have done") {
					seen = *values
				}
				o.got[j], *values = seen, apply(seen, x.do, maxTx+i+1)
			}
		}
	}
}

// nextRead is the double look: all keys once, then whether any has changed since.
func (s *state) nextRead(step func(string, func(*state))) {
	every := u(0)
	for _, k := range c.read {
		every |= 1 << k
	}
	for _, k := range c.read {
		bit := u(1) << k
		switch {
		case s.rdone != 0 || s.at[k] == nowhere:
		case s.first&bit == 0 && s.readable(k):
			step(fmt.Sprintf("the reader looks at key %d", k), func(n *state) {
				n.first |= bit // perhaps before the command came: a replica may look at an old state
				n.rgot[k] = s.val[k]
			})
		case s.first == every && s.second&bit == 0:
			step(fmt.Sprintf("the reader looks again at key %d", k), func(n *state) {
				if n.second == 0 || !rule("the second look is confirmed") {
					n.rbefore = s.answered()
				}
				changed := s.dirty&bit != 0
				if !rule("compare by changes") {
					changed = s.val[k] != s.rgot[k]
				}
				if n.second |= bit; changed || !s.readable(k) && rule("a lent key counts as changed") {
					n.rdone = no
				} else if n.second == every {
					n.rdone = yes
				}
			})
		}
	}
}

// wrong says what is wrong when nothing can happen any more.
func (s *state) wrong() string {
	for i := range c.txs {
		t := &s.tx[i]
		if t.phase < finished {
			return fmt.Sprintf("deadlock: T%d waits for ever", i+1)
		}
		if t.loan != [maxGroups]u{} {
			return fmt.Sprintf("keys stay lent to T%d", i+1)
		}
		if t.owed != 0 {
			return fmt.Sprintf("home owes values of T%d for ever", i+1)
		}
	}
	for i := range c.ones {
		if s.one[i].done == 0 && c.together>>i&1 == 0 {
			return "a command waits for ever"
		}
	}
	if !s.serial(initial().val, 0) {
		return "no serial order explains this: " + s.history()
	}
	return ""
}

// serial reports whether the commands that aren't in placed can follow on val, in an order that real time allows.
func (s *state) serial(val [maxKeys]u, placed u) bool {
	try := func(id int, before u, must bool, uses []use, got func(j int) u) bool {
		if placed>>id&1 == 1 || before&^placed != 0 {
			return false
		}
		v := val
		for j, x := range uses {
			if must && got(j) != v[x.key] {
				return false
			}
			v[x.key] = apply(v[x.key], x.do, id+1)
		}
		return s.serial(v, placed|1<<id)
	}
	if s.answered()&^placed == 0 && val == s.val {
		return true
	}
	for i, uses := range c.txs {
		t := &s.tx[i]
		if t.answered != no && try(i, t.before, t.answered == yes, uses, func(j int) u { return t.got[j] }) {
			return true
		}
	}
	for i, uses := range c.ones {
		o := &s.one[i]
		if o.done == 1 && try(maxTx+i, o.before, true, uses, func(j int) u { return o.got[j] }) {
			return true
		}
	}
	if s.rdone == yes {
		var uses []use
		for _, k := range c.read {
			uses = append(uses, use{k, get})
		}
		if try(maxTx+maxOne, s.rbefore, true, uses, func(j int) u { return s.rgot[c.read[j]] }) {
			return true
		}
	}
	if k := c.expires - 1; k >= 0 && val[k] != 0 { // it may expire at any moment, once
		v := val
		v[k] = 0
		return s.serial(v, placed)
	}
	return false
}

func (s *state) history() string {
	var b strings.Builder
	for i, uses := range c.txs {
		fmt.Fprintf(&b, "T%d (answer %d) read %o; ", i+1, s.tx[i].answered, s.tx[i].got[:len(uses)])
	}
	for i, uses := range c.ones {
		fmt.Fprintf(&b, "command %d read %o; ", maxTx+i+1, s.one[i].got[:len(uses)])
	}
	if s.rdone == yes {
		fmt.Fprintf(&b, "the reader read %o; ", s.rgot)
	}
	fmt.Fprintf(&b, "the data is %o", s.val)
	return b.String()
}

func initial() (s state) {
	copy(s.at[:], c.groups)
	if c.expires > 0 {
		s.val[c.expires-1] = 7
	}
	s.dup, s.drop = c.dup, c.drop
	return s
}

// TestModel searches all cases that take no longer than a second or two; with -lending.long the others, too.
func TestModel(t *testing.T) {
	for _, c = range cases {
		if c.long && !*long {
			continue
		}
		checkRules(t, c.name, c.without, func() (int, string, []string) {
			return search(initial(), (*state).next, (*state).wrong)
		})
	}
}
