package stdlib

import (
	"strings"

	"github.com/quorate/quorate/fsm/luavm"
)

// search implements string.find and string.match.
func search(s *luavm.State, find bool) int {
	subject, pattern := s.CheckString(1), s.CheckString(2)
	from := int(min(max(fromStart(s.OptInt64(3, 1), len(subject))-1, 0), int64(len(subject))))
	s.SpendBytes(len(pattern))
	if find && (s.Arg(4).Truthy() || !strings.ContainsAny(luavm.CString(pattern), "^$*+?.([%-")) {
		return findPlain(s, subject, pattern, from)
	}
	pattern, anchored := strings.CutPrefix(luavm.CString(pattern), "^")
	m := matcher{state: s, subject: subject, pattern: pattern}
	for start := from; start <= len(subject) && (start == from || !anchored); start++ {
		end := m.matchAt(start)
		if end < 0 {
			continue
		}
		if !find {
			return m.pushResults(start, end)
		}
		s.Push(luavm.Int(start + 1))
		s.Push(luavm.Int(end))
		return 2 + m.pushCaptures()
	}
	return s.Return(luavm.Value{})
}

func findPlain(s *luavm.State, subject, text string, from int) int {
	i := strings.Index(subject[from:], text)
	if i < 0 {
		s.SpendBytes(len(subject) - from)
		return s.Return(luavm.Value{})
	}
	s.SpendBytes(i)
	s.Push(luavm.Int(from + i + 1))
	s.Push(luavm.Int(from + i + len(text)))
	return 2
}

func stringGmatch(s *luavm.State) int {
	givenSubject, givenPattern := s.CheckString(1), luavm.CString(s.CheckString(2))
	s.SpendBytes(len(givenPattern))
	s.AllocateValue(64)
	var subject, pattern *luavm.Value
	next, id := 0, s.NewID()
	iterator := s.NewNative(func(s *luavm.State) int {
		s.Modify(id)
		m := matcher{state: s, subject: subject.Str(), pattern: pattern.Str()}
		for start := next; start <= len(m.subject); start++ {
			if end := m.matchAt(start); end >= 0 {
				next = max(end, start+1)
				return m.pushResults(start, end)
			}
		}
		return 0
	})
	subject, pattern = iterator.Keep(luavm.String(givenSubject)), iterator.Keep(luavm.String(givenPattern))
	return s.Return(iterator.Value())
}

func stringGsub(s *luavm.State) int {
	subject, pattern, replacement := s.CheckString(1), luavm.CString(s.CheckString(2)), s.Arg(3)
	limit := s.OptInt(4, len(subject)+1)
	if text, ok := s.ToText(replacement); ok {
		replacement = luavm.String(text)
	} else if replacement.Table() == nil && replacement.Function() == nil {
		s.ArgError(3, "string/function/table expected")
	}
	s.SpendBytes(len(pattern))
	pattern, anchored := strings.CutPrefix(pattern, "^")
	m := matcher{state: s, subject: subject, pattern: pattern}
	b := s.NewBuffer()
	count, copied := 0, 0
	for start := 0; count < limit && start <= len(subject); {
		end := m.matchAt(start)
		if end >= 0 {
			count++
			b.Add(subject[copied:start])
			m.replace(&b, replacement, start, end)
			copied = end
		}
		if start = max(end, start+1); anchored {
			break
		}
	}
	b.Add(subject[copied:])
	s.Push(b.Finish())
	s.Push(luavm.Int(count))
	return 2
}

// replace appends the replacement for the match from start to end.
func (m *matcher) replace(b *luavm.Buffer, replacement luavm.Value, start, end int) {
	s := m.state
	var v luavm.Value
	switch replacement.Kind() {
	case luavm.KindString:
		m.expand(b, replacement.Str(), start, end)
		return
	case luavm.KindTable:
		v = s.Index(replacement, m.result(0, start, end))
	default:
		s.Push(replacement)
		s.Call(m.pushResults(start, end), 1)
		v = s.Pop()
	}
	if !v.Truthy() {
		b.Add(m.subject[start:end])
	} else if !b.AddValue(v) {
		s.Errorf("invalid replacement value (a %s)", v.Kind())
	}
}

// expand appends a template with its references to captures replaced.
func (m *matcher) expand(b *luavm.Buffer, template string, start, end int) {
	for {
		m.state.Spend(1)
		literal, rest, found := strings.Cut(template, "%")
		if b.Add(literal); !found {
			return
		}
		switch c := byteAt(rest, 0); {
		case c == '0':
			b.Add(m.subject[start:end])
		case isDigit(c):
			b.AddValue(m.result(int(c-'1'), start, end))
		default:
			b.AddByte(c)
		}
		template = rest[min(1, len(rest)):]
	}
}
