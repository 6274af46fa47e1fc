package model

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"testing"
	"unsafe"
)

type command struct{ region, do, slot int }

var (
	c       testCase
	off     string // the rule that is missing
	scratch state
	seed    = maphash.MakeSeed()
	start   = state{life: [regions]u{0, 1, 2}}
	names   = strings.Split("SET f,SADD g,SREM g,HDEL f,DEL,INCRBY f,EXPIRE with a short time,EXPIRE with a long time,the short time is over,"+
		"INCRBY f of a key that is over here,MULTI,MULTI over two groups,SET f NX,another home,REGIONS TOKEN,a client reads what it wrote", ",")
)

func rule(name string) bool { return off != name }

// A step has a text in which up to three numbers are named, and changes the state.
type step func(text string, a, b, c int, do func(n *state))

// next calls emit for each state that can follow.
func (s *state) next(emit func(text string, a, b, c int, n *state)) {
	if s.problem != 0 {
		return
	}
	step := func(text string, a, b, c int, do func(n *state)) {
		n := &scratch
		*n = *s
		if do(n); *n != *s {
			n.look()
			emit(text, a, b, c, n)
		}
	}
	for i, t := range c.ops {
		if s.w[i].done == 0 && s.may(i) {
			step("region %[1]d runs command %[2]d: "+names[t.do], t.region, i, 0, func(n *state) { n.run(i) })
		}
		if lent := s.w[i].lent; lent != 0 {
			step("region %[1]d gives back the keys of command %[2]d", t.region, i, 0, func(n *state) { n.w[i].lent = 0; n.makePieces(i, t.region, lent) })
		}
	}
	for q := range s.at[:c.regions] {
		s.nextPieces(q, step)
		s.nextMerge(q, step)
		s.nextTidy(q, step)
		s.nextFault(q, step)
	}
}

// may reports whether a client can send command i now: it has the answers to those before it in its region.
func (s *state) may(i int) bool {
	t := c.ops[i]
	for j, before := range c.ops[:i] {
		if before.region == t.region && s.w[j].done == 0 {
			return false
		}
	}
	switch t.do {
	case token:
		lent := slices.ContainsFunc(s.writes(), func(w write) bool { return w.lent != 0 && w.life == s.life[t.region] })
		return !lent || !rule("a token waits for keys that are lent")
	case due:
		if c.defers(t.region) && s.lacks(t.region) != 0 && rule("expiry waits for the writes of the other regions") {
			return false
		}
	case follow:
		return s.w[i-1].done != 0 && s.arrived(t.region, &s.w[i-1])
	case lock, give: // a home waits by its own rules
		return true
	}
	return s.regained(t.region) || !rule("a restored region has its own writes back before it writes")
}

// nextPieces has a region get the pieces of others, sooner or later, or never if it merges.
func (s *state) nextPieces(q int, step step) {
	lacks := s.lacks(q)
	for set := lacks; set != 0; set = (set - 1) & lacks {
		if s.closed(set, lacks) {
			step("region %[1]d takes pieces %#[2]b (from the right, two slots for each write)", q, int(set), 0, func(n *state) {
				if !n.receive(q, set) {
					n.at[q] = s.at[q]
				}
			})
		}
	}
	for i := range s.writes() {
		for sl := range s.at[q] {
			if c.repeats && s.gets(q, &s.w[i], sl) && lacks.of(i)>>sl&1 == 0 {
				step("region %[1]d takes write %[2]d in slot %[3]d again", q, i, sl, func(n *state) {
					if n.at[q][sl].take(i, &s.w[i].part[sl]); n.at[q] != s.at[q] {
						n.problem = repeated
					}
				})
			}
		}
	}
}

func (s *state) nextMerge(q int, step step) {
	for r := range s.at[:c.regions] {
		for sl := range s.at[r] {
			if c.merge && r != q && !s.refused(q, s.life[r]) && rule("who misses something merges") {
				step("region %[1]d merges slot %[3]d of region %[2]d", q, r, sl, func(n *state) { n.merge(q, sl, s.at[r][sl]) })
			}
			if c.once && s.used == 0 && !s.at[q][sl].covers(&s.at[r][sl]) {
				step("region %[1]d merges slot %[3]d of region %[2]d", q, r, sl, func(n *state) { n.used = 1; n.merge(q, sl, s.at[r][sl]) })
			}
			if c.late == r+1 && r != q && s.copied == 1 && (!s.refused(q, u(r)) || !rule("what is on its way is refused, too")) {
				step("region %[1]d gets an old answer of region %[2]d about slot %[3]d", q, r, sl, func(n *state) { n.merge(q, sl, s.saved[sl]) })
			}
		}
	}
}

// nextTidy has a region delete what is of no use any more.
func (s *state) nextTidy(q int, step step) {
	for sl := range s.at[q] {
		for l, x := range s.at[q][sl].inc {
			if x.at != 0 && x.at == x.gone && s.mine(q, l, sl) {
				step("region %[1]d ends share %[2]d in slot %[3]d", q, l, sl, func(n *state) { n.self(q, sl, piece{ended: u(l + 1)}) })
			}
			if d := &s.at[q][sl]; d.ver[ttl][l].at != 0 && !d.exists() && s.mine(q, l, sl) && rule("a time without a key is deleted") {
				step("region %[1]d deletes the time of no key in slot %[2]d", q, sl, 0, func(n *state) { n.self(q, sl, piece{clear: 1 << ttl}) })
			}
		}
	}
}

func (s *state) nextFault(q int, step step) {
	if c.moves == q+1 && s.used == 0 {
		step("slot 0 of region %[1]d moves to another group", q, 0, 0, func(n *state) {
			if n.used = 1; !rule("the vector moves with its slot") {
				n.at[q][0].seen = [lives]stamp{}
			}
		})
	}
	if (c.restored == q+1 || c.late == q+1) && s.copied == 0 {
		step("region %[1]d is copied", q, 0, 0, func(n *state) { n.saved, n.copied = n.at[q], 1 })
	}
	if c.restored == q+1 && (s.copied == 1 || s.copied == 2 && c.twice) {
		step("region %[1]d is restored", q, 0, 0, func(n *state) {
			for i := range n.w {
				if w := &n.w[i]; w.life == n.life[q] && (n.saved[0].has|n.saved[1].has)>>i&1 == 0 {
					w.in = 0 // whoever has no piece of it yet gets none
				}
			}
			if n.at[q] = n.saved; rule("a restored region has a new life") {
				n.ended |= 1 << n.life[q]
				n.life[q] = u(c.regions)
				if rule("no life has a number that was used") {
					n.life[q] += n.copied - 1
				}
				n.ended &^= 1 << n.life[q]
				n.refuses[q] = n.ended
				for r := range n.at[:c.regions] {
					if n.lost[r] == 0 && rule("a restored region hears the others first") {
						if n.refuses[q] |= n.refuses[r] &^ (1 << n.life[q]); c.all {
							n.at[q][1].merge(n.at[r][1])
						}
					}
				}
			}
			n.copied++
		})
	}
	for r := range s.at[:c.regions] {
		if c.joins && s.lost[r] == 1 && s.lost[q] == 0 && s.refuses[q] == s.refuses[3-q-r] {
			step("region %[1]d joins again, and begins with what region %[2]d has", r, q, 0, func(n *state) {
				n.at[r], n.refuses[r], n.life[r], n.lost[r] = n.at[q], n.refuses[q], lives-1, 0
				if rule("who joins is the last") {
					n.joined = u(r + 1)
				}
			})
		}
		if r != q && c.lost>>r&1 == 1 && s.lost[q] == 0 && int(s.life[r]) == r && !s.refused(q, s.life[r]) {
			step("region %[1]d gives up region %[2]d", q, r, 0, func(n *state) { n.refuses[q], n.lost[r] = n.refuses[q]|1<<n.life[r], 1 })
		}
	}
	if s.ended&^s.refuses[q] != 0 {
		step("region %[1]d takes nothing more from lives %04[2]b", q, int(s.ended), 0, func(n *state) { n.refuses[q] |= n.ended })
	}
}

func (s *state) hash() uint64 {
	size := unsafe.Offsetof(s.w) + uintptr(len(s.writes()))*unsafe.Sizeof(write{})
	return maphash.Bytes(seed, unsafe.Slice((*byte)(unsafe.Pointer(s)), size))
}

// searchable is a pointer to the state of a model.
type searchable[S any] interface {
	*S
	next(emit func(text string, a, b, c int, n *S))
	hash() uint64
	wrong() string // asked when nothing can follow
}

// search looks at all states of a case, nearest first, and returns how many there are and what is wrong, with the way to it.
func search[S any, P searchable[S]](start S) (n int, problem string, way []string) {
	from := map[uint64]uint64{P(&start).hash(): 0}
	for level := []S{start}; len(level) > 0; {
		var following []S
		for i := range level {
			s, end := P(&level[i]), true
			h := s.hash()
			s.next(func(_ string, _, _, _ int, n *S) {
				end = false
				nh := P(n).hash()
				if _, known := from[nh]; !known {
					from[nh] = h
					following = append(following, *n)
				}
			})
			if end {
				if problem = s.wrong(); problem != "" {
					return len(from), problem, trace[S, P](start, h, from)
				}
			}
		}
		level = following
	}
	return len(from), "", nil
}

// trace returns the steps to a state.
func trace[S any, P searchable[S]](s S, to uint64, from map[uint64]uint64) (way []string) {
	var path []uint64
	for h := to; h != P(&s).hash(); h = from[h] {
		path = append(path, h)
	}
	for _, h := range slices.Backward(path) {
		before, found := s, false
		P(&before).next(func(text string, a, b, c int, n *S) {
			if !found && P(n).hash() == h {
				way = append(way, fmt.Sprintf(text, a, b, c))
				s, found = *n, true
			}
		})
	}
	return way
}

// holds searches a case to its end: it holds, and fails without any of its rules.
func holds[S any, P searchable[S]](t *testing.T, start S, rules []string) {
	for _, off = range append([]string{""}, rules...) {
		states, problem, way := search[S, P](start)
		switch {
		case off == "" && problem != "":
			t.Errorf("%s:\n%s", problem, strings.Join(way, "\n"))
		case off != "" && problem == "":
			t.Errorf("it holds without the rule %q", off)
		default:
			t.Logf("without %q: %d states. %s", off, states, strings.Join(append([]string{problem}, way...), "\n"))
		}
	}
}

// defers reports whether a region goes by rules.DeferredExpiry.
func (c *testCase) defers(region int) bool { return c.deferring>>region&1 == 1 }

// hasHome reports whether all keys of a case have a home.
func (c *testCase) hasHome() bool {
	return !c.all && !slices.ContainsFunc(c.ops, func(t command) bool { return t.do != lock && t.do != give })
}

func TestModel(t *testing.T) {
	for _, c = range cases {
		t.Run(c.name, func(t *testing.T) { holds(t, start, c.without) })
	}
}
