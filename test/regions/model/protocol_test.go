package model

import "cmp"

const regions, lives, slots, cells, most = 3, 4, 2, 3, 14 // most: writes, with those that regions make by themselves
const f, g, ttl, wholeKey = 0, 1, 2, 1<<f | 1<<g | 1<<ttl // cells, and all of them as bits
const never = 1 << 8                                      // SET has written that there is no time to live
const no, yes = 1, 2                                      // a command was refused or had nothing to do; it was acknowledged

const ( // what a command does
	set    = iota // SET f: the rest of the key goes
	add           // SADD g, HSET g
	rem           // SREM g, HDEL g
	remF          // HDEL f
	del           // DEL
	inc           // INCRBY f
	short         // EXPIRE: the time will be over some day
	long          // EXPIRE: it won't
	due           // by this region's clock a short time is over
	fresh         // INCRBY f where this region's clock says that the key is over
	both          // MULTI: SET f in both slots
	across        // MULTI over two groups: the home has its slot, and borrows a key of the other. Each home has its own keys: f for slot 0, g for 1
	lock          // SET f NX in slot 1, which has a home region: g says which
	give          // the home hands slot 1 to region 1
	token         // REGIONS TOKEN
	follow        // a client comes here with the token of the command before, and reads what that region had written
)

type u = uint16 // no other type in a state, so that it has no gaps and can be hashed as bytes

// A stamp says when and where something was written: time<<2 | life. A life is a region until it is restored from a backup.
type stamp = u

// version is what a write has put into a cell. A life has at most one in each, as a write replaces all that it has seen.
type version struct {
	at   stamp // who had seen this one can replace or delete it
	made stamp // of the command that had the value: the newest is shown, and elements of a list stand in this order
	val  u
}

// share is what one life has added to a counter. Others take away what they have seen of it.
type share struct {
	from, at stamp // of the first and the last INCR
	sum      u
	gone     stamp // up to this one it was taken away,
	goneSum  u     // and this was the sum then
}

// slot is a slot in one region. All of it changes in one entry.
type slot struct {
	seen [lives]stamp // everything up to there is in it, or was deleted
	ver  [cells][lives]version
	inc  [lives]share
	has  u // a note for the checks: the writes that are in it
}

// piece has the state of the cells that a write has touched in one slot, and not what it has done to them: so one function, mergeCells, decides
// all conflicts.
type piece struct {
	at      stamp
	seen    [lives]stamp // what its region had seen in the slot
	index   u            // in the log of its group
	touched u            // cells
	ver     [cells][lives]version
	inc     [lives]share

	// What the command does. Only its own region and the checks read that.
	clear, put u // cells
	val        [cells]u
	made       [cells]stamp // of the command that had the value
	ended      u            // life+1 whose share needs no memory any more
	has        u            // the writes that were in the slot
}

// write is a command that has run, or something that a region has done by itself.
type write struct {
	done, life u
	in, whole  u // slots; others may see it only in all of them at once
	lent       u // slots whose keys are still lent to it: their pieces are made when these come back
	add        u // of INCRBY
	timed      u // a note for the checks: the key had a time to live, and kept it
	part       [slots]piece
}

type state struct {
	at      [regions][slots]slot
	life    [regions]u
	lost    [regions]u  // given up by the others; perhaps it is only cut off, and goes on
	refuses [regions]u  // lives from which a region takes nothing any more
	joined  u           // region+1 that has joined again, and is the last in the order of heirs
	ended   u           // lives that a region had before it was restored
	saved   [slots]slot // a backup, or an answer to a merge that is late
	copied  u           // 1: saved is there; 2: it was restored; 3: once more
	used    u           // faults that happen so many times
	over    u           // the short time has passed on all clocks
	home    u           // only without the rule about it
	merged  [regions]u  // a note for the checks: transactions of which a part has come by a merge
	problem u           // that was seen at once
	own     u           // how many writes regions have made by themselves
	w       [most]write // the commands of the case, then these. It is last, so that hash can leave out the rest
}

func (s *state) writes() []write { return s.w[:len(c.ops)+int(s.own)] }

// value returns what clients see in a cell, 0 for nothing.
func (d *slot) value(cell int) u {
	sum := d.winner(cell).val
	for _, x := range d.inc {
		if cell == f {
			sum += x.sum - x.goneSum
		}
	}
	if cell == ttl && sum == never {
		return 0
	}
	return sum
}

func (d *slot) exists() bool { return d.value(f) != 0 || d.value(g) != 0 }

// winner returns the version that clients see: the newest one, and the longest time to live.
func (d *slot) winner(cell int) (best version) {
	for _, v := range d.ver[cell] {
		if better(cell, v, best) {
			best = v
		}
	}
	return best
}

func better(cell int, v, than version) bool {
	if cell == ttl && v.val != than.val {
		return v.val > than.val
	}
	return v.made > than.made
}

// run runs command i at its region.
func (s *state) run(i int) {
	t, w, val, ok := c.ops[i], &s.w[i], u(i+1)<<8, true
	q, d, p := t.region, &s.at[t.region][t.slot], &w.part[t.slot]
	w.in = 1 << t.slot
	switch t.do {
	case set, both:
		p.clear, p.put, p.val[f] = wholeKey, 1<<f, val
		if rule("SET without a time is for ever") {
			p.put, p.val[ttl] = 1<<f|1<<ttl, never
		}
		if t.do == both {
			w.in, w.whole, w.part = 1<<slots-1, 1, [slots]piece{*p, *p}
		}
	case across:
		p.put, p.val[t.slot] = 1<<t.slot, val
		w.in, w.whole, w.lent, w.part = 1<<slots-1, 1, 1<<(1-t.slot), [slots]piece{*p, *p}
	case add:
		p.put, p.val[g] = 1<<g, val
	case rem, remF:
		cell := g + rem - t.do // g, or f
		if p.clear = 1 << cell; d.value(f+g-cell) == 0 {
			p.clear = wholeKey // it was the last element
		}
	case del:
		p.clear = wholeKey
	case inc:
		w.add = 1 << i
	case fresh:
		p.clear, w.add = wholeKey, 1<<i
	case short, long:
		p.put, p.val[ttl], ok = 1<<ttl, u(t.do), d.exists()
		if c.defers(q) {
			ok = ok && (s.over == 0 || d.value(ttl) != short) // an expired key is hidden
			w.timed = 1 - s.over                              // a region that has not heard of the deadline may renew too late
		}
		for cell := f; cell <= g && (!c.defers(q) || !rule("EXPIRE writes only the deadline")); cell++ {
			v := d.winner(cell)
			if !rule("EXPIRE writes no sums") {
				v.val, p.clear = d.value(cell), 1<<f
			}
			if w.timed |= min(v.val, 1); v.val != 0 && rule("EXPIRE writes the values, too") {
				p.put |= 1 << cell
				if p.val[cell] = v.val; rule("a value that EXPIRE writes is as old as before") {
					p.made[cell] = v.made
				}
			}
		}
	case due:
		mine := s.mine(q, int(d.winner(ttl).at&3), t.slot)
		p.clear, ok = wholeKey, d.value(ttl) == short && d.exists() && (mine || !rule("only who has set the time deletes"))
		if ok && (!mine || s.untimed(d, t.slot)) {
			s.problem = early
		}
		if ok && c.defers(q) {
			s.over = 1
		}
	case lock:
		p.put, p.val[f], ok = 1<<f, val, s.isHome(q) && d.value(f) == 0
	case give:
		if p.put, p.val[g], ok = 1<<g, 2, s.isHome(q); ok {
			s.home = 2
		}
	case token:
		*w = write{done: no, life: s.life[q]}
		for sl := range w.part {
			w.part[sl] = piece{index: s.lastIndex(w.life, sl), has: s.written(w.life, sl)}
		}
		return
	case follow:
		ok = false
		for sl, p := range s.w[i-1].part {
			if p.has&^s.at[q][sl].has != 0 {
				s.problem = unread
			}
		}
	}
	if v := d.value(ttl); v != 0 && (p.put|p.clear)>>ttl&1 == 0 && p.put+w.add != 0 {
		if w.timed = 1; rule("a write under a time to live brings it along") {
			p.put |= 1 << ttl
			p.val[ttl] = v
		}
	}
	if ok {
		s.commit(i, q)
	} else {
		*w = write{done: no}
	}
}

// isHome reports whether a region is the home of slot 1, by what that slot says there. Life 0 is the first.
func (s *state) isHome(q int) bool {
	home := s.at[q][1].value(g)
	if !rule("the home moves in the slot's own pieces") {
		home = s.home
	}
	if home == 0 && c.all {
		return true
	}
	life := max(home, 1) - 1
	if !rule("a home is a life, not a region") {
		life = s.life[life]
	}
	return s.mine(q, int(life), 1) && s.known(q) || !rule("only the home writes")
}

// known reports whether all regions know the newest home of slot 1, and region q has all that they had until then.
func (s *state) known(q int) bool {
	at := s.at[q][1].winner(g).at
	for r := range s.at[:c.regions] {
		for l, has := range s.at[r][1].seen {
			if c.all && !s.refused(q, s.life[r]) && rule("a home begins when all know it") &&
				(has > s.at[q][1].seen[l] || l == int(at&3) && has < at || s.refuses[r] != s.refuses[q]) {
				return false
			}
		}
	}
	return true
}

// regained reports whether a region that was restored has all that the others have, or can still get, of its former lives. Clients count on it that what it
// writes comes after these: an element at the end of a list, and an ID of a stream that it hasn't given before.
func (s *state) regained(q int) bool {
	if c.restored != q+1 || s.ended == 0 {
		return true
	}
	for r := range s.at[:c.regions] {
		for sl := range s.at[r] {
			for l, at := range s.at[r][sl].seen {
				if !s.refused(q, s.life[r]) && (s.refuses[r] != s.refuses[q] || s.ended>>l&1 == 1 && at > s.at[q][sl].seen[l]) {
					return false
				}
			}
		}
	}
	return true
}

// mine reports whether a region looks after what a life has left in a slot: that life is its own; or nobody takes anything more
// from it and others that are over, all have the same of them, and this is the first region that is left.
func (s *state) mine(q, life, sl int) bool {
	if s.life[q] == u(life) {
		return true
	}
	for r := range s.at[:c.regions] {
		if s.refused(q, s.life[r]) {
			continue // given up, too
		}
		before := s.joined != u(r+1) && (r < q || s.joined == u(q+1))
		if before || !s.refused(q, u(life)) || s.refuses[r] != s.refuses[q] && rule("heirs wait until all refuse the same") {
			return false
		}
		for l, at := range s.at[q][sl].seen {
			if (l == life || s.refused(q, u(l)) && rule("heirs wait for all lives that are over")) &&
				s.at[r][sl].seen[l] != at && rule("heirs wait until all have the same") {
				return false
			}
		}
	}
	return true
}

func (s *state) refused(by int, life u) bool { return s.refuses[by]>>life&1 == 1 }

// commit completes write i, whose pieces say what it does, and has it in its own region.
func (s *state) commit(i, q int) {
	w := &s.w[i]
	w.done, w.life = yes, s.life[q]
	s.makePieces(i, q, w.in&^w.lent)
}

// makePieces stamps the parts of write i in some slots.
func (s *state) makePieces(i, q int, in u) {
	w, latest := &s.w[i], c.clock[q]
	for sl := range w.part {
		if in>>sl&1 == 0 {
			continue
		}
		d, p := &s.at[q][sl], &w.part[sl]
		now := c.clock[q] // the slots of a transaction may be in several groups, each with its own time
		for l, at := range d.seen {
			if l == int(w.life) || rule("a stamp is above all that was seen") {
				now = max(now, at>>2)
			}
		}
		if latest = max(latest, now); w.whole == 0 {
			now = latest
		}
		p.at, p.index, p.seen, p.has = (now+1)<<2|w.life, s.lastIndex(w.life, sl)+1, d.seen, d.has
		for cell, made := range p.made {
			p.made[cell] = cmp.Or(made, p.at)
		}
		d.write(p, w.add)
		d.note(i, p.at)
	}
}

// write does what a command says in the slot of its own region, and copies the cells that it has touched into the piece.
func (d *slot) write(p *piece, add u) {
	life := p.at & 3
	for cell := range d.ver {
		if (p.clear|p.put)>>cell&1 == 1 {
			d.ver[cell] = [lives]version{}
		}
		if p.put>>cell&1 == 1 {
			d.ver[cell][life] = version{p.at, p.made[cell], p.val[cell]}
		}
	}
	for l := range d.inc {
		switch x, cleared := &d.inc[l], p.clear>>f&1 == 1; {
		case int(p.ended) == l+1, cleared && (l == int(life) || !rule("what was taken is remembered until its region knows")):
			*x = share{}
		case cleared:
			x.gone, x.goneSum = x.at, x.sum
		}
	}
	if x := &d.inc[life]; add > 0 {
		x.from, x.at, x.sum = cmp.Or(x.from, p.at), p.at, x.sum+add
	}
	p.touched = p.clear | p.put | min(add+p.ended, 1)<<f | 1<<ttl // the times of a key go with each piece
	for cell := range d.ver {
		if p.touched>>cell&1 == 1 {
			p.ver[cell] = d.ver[cell]
		}
	}
	if p.touched>>f&1 == 1 {
		p.inc = d.inc
	}
}

// note records that write i, which has a stamp, is in the slot.
func (d *slot) note(i int, at stamp) {
	d.seen[at&3] = max(d.seen[at&3], at)
	d.has |= 1 << i
}

// self is a write that a region makes by itself.
func (s *state) self(q, sl int, p piece) {
	i := len(c.ops) + int(s.own)
	s.own++
	s.w[i].in, s.w[i].part[sl] = 1<<sl, p
	s.commit(i, q)
}

// take merges the piece of write i. Its writer has seen its vector before, and the piece itself.
//
// No rule says that a repeated piece is ignored: to merge it again changes nothing, which the cases with repeats check. The server still needs
// that rule where one region writes, as it sends commands there.
func (d *slot) take(i int, p *piece) {
	theirs := slot{seen: p.seen, ver: p.ver, inc: p.inc}
	theirs.note(i, p.at)
	d.mergeCells(&theirs, p.touched)
	d.note(i, p.at)
}

// ready reports whether a slot can take a piece now.
func (d *slot) ready(life u, p *piece) bool {
	for l, at := range p.seen {
		if l == int(life) && d.seen[l] != at && rule("a region's pieces are taken in order") ||
			l != int(life) && d.seen[l] < at && rule("a piece waits for what its region had seen") {
			return false
		}
	}
	return true
}

// parts is a set of pieces.
type parts uint32

// partsOf returns those of write i in some slots.
func partsOf(i int, in u) parts { return parts(in) << (i * slots) }

// of returns the slots in which write i has one of them.
func (set parts) of(i int) u { return u(set>>(i*slots)) & (1<<slots - 1) }

// lacks returns the pieces that were made, and that region q would take if they came.
func (s *state) lacks(q int) (set parts) {
	for i := range s.writes() {
		w := &s.w[i]
		for sl := range w.part {
			if s.gets(q, w, sl) && s.at[q][sl].seen[w.life] < w.part[sl].at {
				set |= partsOf(i, 1<<sl)
			}
		}
	}
	return set
}

// gets reports whether a write has a piece in a slot that can come to region q.
func (s *state) gets(q int, w *write, sl int) bool {
	return w.done == yes && (w.in&^w.lent)>>sl&1 == 1 && s.life[q] != w.life && !s.refused(q, w.life)
}

// closed reports whether pieces may be taken in one step, as far as transactions go: of each they have all parts or none.
//
// The parts of a transaction get their stamps at different moments, so two can have one order in one slot and the other order in the other.
// Neither can be taken alone then. The server takes the largest closed set of the pieces that have arrived. Any may have, so any closed set is tried.
func (s *state) closed(set, lacks parts) bool {
	writes, transactions := 0, 0
	for i, w := range s.writes() {
		in, all := set.of(i), w.in
		if in == 0 {
			continue
		}
		if writes++; w.whole == 0 || !rule("pieces of a transaction wait for each other") {
			continue
		}
		if transactions++; rule("a part goes on alone when another has come by a merge") {
			all = lacks.of(i) | w.lent
		}
		if in != all {
			return false
		}
	}
	// Other sets lead nowhere that these don't, one after the other.
	return set&(set-1) == 0 || transactions > 0 && writes == 1 || transactions > 1 && rule("transactions that cross are taken together")
}

// receive has region q take pieces in one step, and reports whether each has found in its slot what it needs.
func (s *state) receive(q int, set parts) bool {
	for before := parts(0); set != before; {
		before = set
		for i := range s.writes() {
			for sl := range s.at[q] {
				if d, p := &s.at[q][sl], &s.w[i].part[sl]; set.of(i)>>sl&1 == 1 && d.ready(s.w[i].life, p) {
					d.take(i, p)
					set &^= partsOf(i, 1<<sl)
				}
			}
		}
	}
	return set == 0
}

// merge has region q take over what another one has of a slot.
//
// Keys with a home need no stamps of their own. One region writes them at a time, so that of two regions one has all that the other has, and the newer slot can
// take the place of the older one as a whole. Where that isn't so, or gives something else than a merge cell by cell, it is a problem. Only a region that was
// given up has writes of its own beside the others': it takes nothing any more.
func (s *state) merge(q, sl int, o slot) {
	d := &s.at[q][sl]
	for i := range s.writes() {
		s.merged[q] |= o.has &^ d.has & (s.w[i].whole << i)
	}
	byCells := *d
	byCells.merge(o)
	if !c.hasHome() || off != "" {
		*d = byCells
		return
	}
	if o.covers(d) {
		*d = o
	}
	if *d != byCells && s.lost[q] == 0 {
		s.problem = forked
	}
}

func (d *slot) covers(o *slot) bool {
	for l, at := range o.seen {
		if d.seen[l] < at {
			return false
		}
	}
	return true
}

// merge takes over what another region has of a slot, or had when it was asked.
func (d *slot) merge(o slot) {
	d.mergeCells(&o, wholeKey)
	for l := range d.seen {
		if rule("a merge brings values and vector in one entry") {
			d.seen[l] = max(d.seen[l], o.seen[l])
		}
	}
	d.has |= o.has
}

// mergeCells takes over some cells of another region, from a piece or a whole slot. What is missing on one side was deleted there if that side
// has seen it. So values that this side has seen needn't be sent: their stamps are enough.
func (d *slot) mergeCells(o *slot, some u) {
	deleted := func(at stamp, by *slot) bool {
		return at <= by.seen[at&3] && rule("what is missing though it was seen was deleted")
	}
	for cell := range d.ver {
		if some>>cell&1 == 0 {
			continue
		}
		for l, b := range o.ver[cell] {
			a := &d.ver[cell][l]
			if a.at != b.at && deleted(a.at, o) {
				*a = version{}
			}
			if b.at > a.at && !deleted(b.at, d) {
				*a = b
			}
		}
		for l, v := range d.ver[cell] {
			if !rule("what lost stays until the next write") && v != d.winner(cell) {
				d.ver[cell][l] = version{}
			}
		}
	}
	for l, b := range o.inc {
		switch a := &d.inc[l]; {
		case some>>f&1 == 0:
		case b.at == 0 && deleted(a.at, o):
			*a = share{}
		case b.from > a.from && (a.at != 0 || !deleted(b.at, d)):
			*a = b
		case b.from == a.from:
			if b.at > a.at {
				a.at, a.sum = b.at, b.sum
			}
			if b.gone > a.gone {
				a.gone, a.goneSum = b.gone, b.goneSum
			}
			if a.gone != 0 && !rule("only the sum that was seen is taken away") {
				a.goneSum = a.sum
			}
		}
	}
}
