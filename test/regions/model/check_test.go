package model

import (
	"cmp"
	"fmt"
	"slices"
)

// What must come of it. Nothing here looks at stamps or vectors to find out what has seen what: each write has noted which
// others were in its region, and that alone says what all regions must have in the end.

const order, half, early, unread, forked, repeated = 1, 2, 3, 4, 5, 6 // problems that are seen at once

var problems = []string{order: "a region sees a write without what came before it", half: "half of a transaction is seen",
	early: "a key is gone before its time", unread: "a client doesn't see what it has written",
	forked: "of a slot with a home two regions each have something that the other lacks", repeated: "a piece that comes again changes something"}

// look finds what must never be seen.
func (s *state) look() {
	for q := range s.at[:c.regions] {
		for i := range s.w {
			w, in := &s.w[i], u(0)
			for sl := range w.part {
				if has := s.at[q][sl].has; has>>i&1 == 1 {
					if in |= 1 << sl; w.part[sl].has&^has != 0 {
						s.problem = order
					}
				}
			}
			if s.life[q] == w.life {
				in |= w.lent // nobody reads keys that are lent
			}
			if in != 0 && in != w.in && w.whole == 1 && s.merged[q]>>i&1 == 0 {
				s.problem = half
			}
		}
	}
}

// wrong says what is wrong when nothing can happen any more.
func (s *state) wrong() string {
	if s.problem != 0 {
		return problems[s.problem]
	}
	first, locked, homed := 0, 0, !c.all
	for s.lost[first] == 1 {
		first++
	}
	for i := range s.w {
		for sl, d := range s.at[first] {
			there := d.has>>i&1 == 1
			if w := &s.w[i]; w.in>>sl&1 == 1 && !there && !s.refused(first, w.life) { // it wasn't in a lost region or a backup alone
				return fmt.Sprintf("write %d was acknowledged and is lost", i)
			}
			if there && i < len(c.ops) && c.ops[i].do == lock {
				locked++
				for j, t := range c.ops {
					homed = homed || t.do == give && s.w[i].part[1].has>>j&1 == 1
				}
			}
		}
	}
	if locked > 1 && homed {
		return "two clients have the lock"
	}
	for sl, d := range s.at[first] {
		for q := range s.at[:c.regions] {
			if s.lost[q] == 0 && s.at[q][sl] != d {
				return fmt.Sprintf("regions %d and %d differ for ever", first, q)
			}
		}
		for cell := range d.ver {
			if is, must := d.value(cell), s.right(sl, cell, d.has); is != must {
				return fmt.Sprintf("cell %d is %x and must be %x", cell, is, must)
			}
		}
		for _, x := range d.inc {
			if x.at != 0 && x.at == x.gone || !d.exists() && d.winner(ttl).val != 0 {
				return "something deleted takes memory for ever"
			}
		}
		if why := cmp.Or(s.undone(sl, &d), s.times(first, sl), s.ownOrder(sl, d.has)); why != "" {
			return why
		}
	}
	return ""
}

// undone says so if an element is there although a removal has seen all its additions, and no
// region has the earlier feature level, whose EXPIRE counts as an addition.
func (s *state) undone(sl int, d *slot) string {
	if c.deferring != 1<<c.regions-1 || d.value(g) == 0 {
		return ""
	}
	for i, t := range c.ops {
		if t.do == add && s.stands(i, sl, g, d.has&^s.renewals()) {
			return ""
		}
	}
	return "a removed element is back"
}

// renewals returns the commands that are EXPIRE, as bits.
func (s *state) renewals() (set u) {
	for i, t := range c.ops {
		if t.do == short || t.do == long {
			set |= 1 << i
		}
	}
	return set
}

// ownOrder says so if, of two commands of one region that are among some writes, the second hasn't seen the first.
func (s *state) ownOrder(sl int, has u) string {
	for j, later := range c.ops {
		for i, earlier := range c.ops[:j] {
			bound := earlier.region == later.region && later.do != lock && earlier.do != across // the piece of a lent key is made later
			if bound && has>>i&1 == 1 && has>>j&1 == 1 && s.w[j].part[sl].has>>i&1 == 0 {
				return fmt.Sprintf("write %d hasn't seen write %d of its own region", j, i)
			}
		}
	}
	return ""
}

// stands reports whether somebody who has seen some writes finds what write i has put into a cell: nobody among them had seen
// it and replaced or deleted it.
func (s *state) stands(i, sl, cell int, has u) bool {
	put := s.w[i].part[sl].put >> cell & 1 // 0: it was counted, and no other put takes that away
	there := has>>i&1 == 1 && (put == 1 || cell == f && s.w[i].add > 0)
	for j := range s.w {
		p := &s.w[j].part[sl]
		there = there && !(has>>j&1 == 1 && p.has>>i&1 == 1 && (p.clear|p.put*put)>>cell&1 == 1)
	}
	return there
}

// right returns what a cell must be: the newest of the versions that stand, and the sum of all INCR that stand.
func (s *state) right(sl, cell int, has u) u {
	var best version
	sum := u(0)
	for i := range s.w {
		if p := &s.w[i].part[sl]; s.stands(i, sl, cell, has) {
			if v := (version{p.at, p.made[cell], p.val[cell]}); p.put>>cell&1 == 1 && better(cell, v, best) {
				best = v
			}
			if cell == f {
				sum += s.w[i].add
			}
		}
	}
	if cell == ttl && best.val == never {
		return 0
	}
	return best.val + sum
}

// untimed reports whether what clients see is from a SET, and no EXPIRE came after it.
func (s *state) untimed(d *slot, sl int) bool {
	i := int(d.winner(f).val>>8) - 1
	is := i >= 0 && c.ops[i].do == set
	for j, t := range c.ops {
		is = is && (t.do != short || d.has>>j&1 == 0 || s.w[j].part[sl].has>>i&1 == 0)
	}
	return is
}

// times looks at stamps, which say the order of lists and streams, and at times to live.
func (s *state) times(first, sl int) string {
	d := &s.at[first][sl]
	sum, last, simple := u(0), version{}, true // nothing was deleted, and f is only a counter
	for i, t := range c.ops {
		simple = simple && (t.do == inc || t.do == add || t.do == short || t.do == long)
		if p := &s.w[i].part[sl]; d.has>>i&1 == 1 {
			if sum += s.w[i].add; t.do == add && p.at > last.at {
				last = version{at: p.at, val: p.val[g]}
			}
		}
	}
	if simple && (d.value(f) != sum || d.value(g) != last.val) {
		return fmt.Sprintf("%x were counted and %x written last, and there are %x and %x", sum, last.val, d.value(f), d.value(g))
	}
	for i := range s.w {
		extended := i < len(c.ops) && c.ops[i].do == long && s.w[i].timed == 1
		if extended && c.defers(c.ops[i].region) { // a removal wins, as does expiry at an earlier level
			extended = !slices.ContainsFunc(c.ops, func(t command) bool { return t.do == del || t.do == due && !c.defers(t.region) })
		}
		for j := range s.w {
			if q := &s.w[j].part[sl]; (d.has&q.has)>>i&1 == 1 && d.has>>j&1 == 1 {
				if q.at <= s.w[i].part[sl].at {
					return fmt.Sprintf("write %d came later than %d and stands before it", j, i)
				}
				extended = extended && (q.clear == 0 || j >= len(c.ops))
			}
		}
		if extended && d.has>>i&1 == 1 && !d.exists() {
			return "a key is gone though its time was extended"
		}
		if s.w[i].timed == 1 && d.winner(ttl).val == 0 && (s.stands(i, sl, f, d.has) || s.stands(i, sl, g, d.has)) {
			return "a key has lost its time to live"
		}
	}
	return ""
}
