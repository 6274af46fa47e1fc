package stdlib

import "github.com/quorate/quorate/fsm/luavm"

// Limits of patterns.
const (
	maxCaptures     = 32
	maxPatternDepth = 10_000 // Redis has no limit, and overflows its stack
)

// capture is a part of the subject. Its end may also be one of the constants below.
type capture struct{ start, end int32 }

const (
	unfinished   = -1
	positionOnly = -2
)

// matcher matches a pattern (Lua 5.1 manual, section 5.4.1) by backtracking. A malformed pattern is
// an error only when matching reaches the malformed part.
type matcher struct {
	state    *luavm.State
	subject  string
	pattern  string // has no zero byte
	captures [maxCaptures]capture
	count    int // of captures
}

const noMatch = -1

// matchAt returns the end of the match that starts at the given offset, or noMatch.
func (m *matcher) matchAt(start int) int {
	m.count = 0
	return m.match(start, 0, 0)
}

// match matches pattern[p:] at subject[at:].
func (m *matcher) match(at, p, depth int) int {
	if depth++; depth > maxPatternDepth {
		m.state.Errorf("pattern too complex")
	}
	m.state.Spend(1)
	for p < len(m.pattern) && at != noMatch {
		m.state.Spend(1)
		switch c, next := m.pattern[p], byteAt(m.pattern, p+1); {
		case c == '(' && next == ')':
			return m.open(at, p+2, positionOnly, depth)
		case c == '(':
			return m.open(at, p+1, unfinished, depth)
		case c == ')':
			return m.close(at, p+1, depth)
		case c == '$' && next == 0:
			if p++; at != len(m.subject) {
				return noMatch
			}
		case c == '%' && next == 'b':
			at, p = m.balanced(at, p+2), p+4
		case c == '%' && next == 'f':
			at, p = m.frontier(at, p+2)
		case c == '%' && isDigit(next):
			at, p = m.backReference(at, int(next)-'1'), p+2
		default:
			class := m.classAt(p)
			p += len(class)
			switch byteAt(m.pattern, p) {
			case '?':
				if p++; m.accepts(class, at) {
					if end := m.match(at+1, p, depth); end != noMatch {
						return end
					}
				}
			case '*':
				return m.greedy(class, at, at, p+1, depth)
			case '+':
				return m.greedy(class, at, at+1, p+1, depth)
			case '-':
				return m.lazy(class, at, p+1, depth)
			default:
				if !m.accepts(class, at) {
					return noMatch
				}
				at++
			}
		}
	}
	return at
}

// classAt returns the character class that starts at p: one byte, an escape, or a set.
func (m *matcher) classAt(p int) string {
	rest := m.pattern[p:]
	switch rest[0] {
	case '%':
		if len(rest) == 1 {
			m.state.Errorf("malformed pattern (ends with '%%')")
		}
		return rest[:2]
	case '[':
		first := 1
		if byteAt(rest, 1) == '^' {
			first++
		}
		for i := first; i < len(rest); i++ {
			if rest[i] == ']' && i > first {
				m.state.Spend(int64(i / 8))
				return rest[:i+1]
			}
			if rest[i] == '%' {
				i++
			}
		}
		m.state.Errorf("malformed pattern (missing ']')")
	}
	return rest[:1]
}

// accepts reports whether the subject has a byte of the class at the given offset.
func (m *matcher) accepts(class string, at int) bool {
	if at >= len(m.subject) {
		return false
	}
	switch c := m.subject[at]; class[0] {
	case '.':
		return true
	case '%':
		return inEscape(c, class[1])
	case '[':
		m.state.Spend(int64(len(class) / 8))
		return inSet(c, class)
	default:
		return c == class[0]
	}
}

// inEscape reports whether c matches a percent sign followed by the given byte.
func inEscape(c, escape byte) bool {
	var in bool
	switch escape | 0x20 {
	case 'a':
		in = isAlpha(c)
	case 'c':
		in = isControl(c)
	case 'd':
		in = isDigit(c)
	case 'l':
		in = isLower(c)
	case 'p':
		in = isPunct(c)
	case 's':
		in = isSpace(c)
	case 'u':
		in = isUpper(c)
	case 'w':
		in = isAlnum(c)
	case 'x':
		in = isHex(c)
	case 'z':
		in = c == 0
	default:
		return c == escape
	}
	return in == isLower(escape)
}

// inSet reports whether c matches a set, which includes its brackets.
func inSet(c byte, set string) bool {
	i, last := 1, len(set)-1
	member := set[1] != '^'
	if !member {
		i++
	}
	for ; i < last; i++ {
		switch {
		case set[i] == '%':
			if i++; inEscape(c, set[i]) {
				return member
			}
		case set[i+1] == '-' && i+2 < last:
			if i += 2; set[i-2] <= c && c <= set[i] {
				return member
			}
		case set[i] == c:
			return member
		}
	}
	return !member
}

// greedy matches the longest repetition of a class after which the rest of the pattern matches. The
// repetition must reach the offset least.
func (m *matcher) greedy(class string, at, least, rest, depth int) int {
	start := at
	for m.accepts(class, at) {
		at++
	}
	m.state.Spend(int64(at-start) / 2)
	for ; at >= least; at-- {
		if end := m.match(at, rest, depth); end != noMatch {
			return end
		}
	}
	return noMatch
}

// lazy matches the shortest repetition of a class after which the rest of the pattern matches.
func (m *matcher) lazy(class string, at, rest, depth int) int {
	for ; ; at++ {
		if end := m.match(at, rest, depth); end != noMatch || !m.accepts(class, at) {
			return end
		}
	}
}

// balanced matches %bxy, whose x is at p.
func (m *matcher) balanced(at, p int) int {
	if p+1 >= len(m.pattern) {
		m.state.Errorf("unbalanced pattern")
	}
	if at >= len(m.subject) || m.subject[at] != m.pattern[p] {
		return noMatch
	}
	for i, open := at+1, 1; i < len(m.subject); i++ {
		m.state.Spend(1)
		switch m.subject[i] {
		case m.pattern[p+1]:
			if open--; open == 0 {
				return i + 1
			}
		case m.pattern[p]:
			open++
		}
	}
	return noMatch
}

// frontier matches %f[set], whose set is at p. It also returns the offset after the set.
func (m *matcher) frontier(at, p int) (end, next int) {
	if byteAt(m.pattern, p) != '[' {
		m.state.Errorf("missing '[' after '%%f' in pattern")
	}
	set, previous := m.classAt(p), byte(0)
	if at > 0 {
		previous = m.subject[at-1]
	}
	if inSet(previous, set) || !inSet(byteAt(m.subject, at), set) {
		at = noMatch
	}
	return at, p + len(set)
}

func (m *matcher) open(at, rest int, end int32, depth int) int {
	if m.count == maxCaptures {
		m.state.Errorf("too many captures")
	}
	m.captures[m.count] = capture{int32(at), end}
	m.count++
	if at = m.match(at, rest, depth); at == noMatch {
		m.count--
	}
	return at
}

func (m *matcher) close(at, rest, depth int) int {
	i := m.count - 1
	for i >= 0 && m.captures[i].end != unfinished {
		i--
	}
	if i < 0 {
		m.state.Errorf("invalid pattern capture")
	}
	m.captures[i].end = int32(at)
	if at = m.match(at, rest, depth); at == noMatch {
		m.captures[i].end = unfinished
	}
	return at
}

func (m *matcher) backReference(at, index int) int {
	if index < 0 || index >= m.count || m.captures[index].end == unfinished {
		m.state.Errorf("invalid capture index")
	}
	c := m.captures[index]
	end := at + int(c.end-c.start)
	if c.end == positionOnly || end > len(m.subject) {
		return noMatch
	}
	if m.state.SpendBytes(end - at); m.subject[c.start:c.end] != m.subject[at:end] {
		return noMatch
	}
	return end
}

// result returns a capture of the match from start to end. If the pattern has none, the first
// result is the whole match.
func (m *matcher) result(index, start, end int) luavm.Value {
	if index >= m.count {
		if index > 0 {
			m.state.Errorf("invalid capture index")
		}
		return luavm.String(m.subject[start:end])
	}
	c := m.captures[index]
	if c.end == unfinished {
		m.state.Errorf("unfinished capture")
	}
	if c.end == positionOnly {
		return luavm.Int(int(c.start) + 1)
	}
	return luavm.String(m.subject[c.start:c.end])
}

func (m *matcher) pushCaptures() int {
	for i := range m.count {
		m.state.Push(m.result(i, 0, 0))
	}
	return m.count
}

// pushResults pushes the captures, or the whole match if there are none.
func (m *matcher) pushResults(start, end int) int {
	if m.count == 0 {
		return m.state.Return(m.result(0, start, end))
	}
	return m.pushCaptures()
}
