package stdlib

import "github.com/quorate/quorate/fsm/luavm"

// This file implements Lua 5.1's table library, including the obsolete functions that Redis still
// offers to scripts. A library function reads its arguments from the Lua stack, pushes its results,
// and returns their number. Spend charges loops to the script's budget of steps.

func openTable(s *luavm.State) *luavm.Table {
	return newLibrary(s, []Entry{
		{"concat", tableConcat}, {"foreach", tableForeach}, {"foreachi", tableForeachi},
		{"getn", func(s *luavm.State) int { return s.Return(luavm.Int(s.CheckTable(1).Len())) }},
		{"insert", tableInsert}, {"maxn", tableMaxn}, {"remove", tableRemove}, {"setn", tableSetn},
		{"sort", tableSort},
	})
}

// optLast returns the nth argument, or by default the length of t.
func optLast(s *luavm.State, n int, t *luavm.Table) int {
	if s.Arg(n).IsNil() {
		return t.Len()
	}
	return s.CheckInt(n)
}

func tableConcat(s *luavm.State) int {
	separator, t := s.OptString(2, ""), s.CheckTable(1)
	first, last := int64(s.OptInt(3, 1)), int64(optLast(s, 4, t))
	b := s.NewBuffer()
	for i := first; i <= last; i++ {
		s.Spend(1)
		if v := t.GetInt(int(i)); !b.AddValue(v) {
			s.Errorf("invalid value (%s) at index %d in table for 'concat'", v.Kind(), i)
		}
		if i < last {
			b.Add(separator)
		}
	}
	return s.Return(b.Finish())
}

func tableInsert(s *luavm.State) int {
	t := s.CheckTable(1)
	position := t.Len() + 1
	switch s.Top() {
	case 2:
	case 3:
		end := position
		position = s.CheckInt(2)
		s.Spend(max(int64(end)-int64(position), 0))
		for i := end; i > position; i-- {
			t.SetInt(i, t.GetInt(i-1))
		}
	default:
		s.Errorf("wrong number of arguments to 'insert'")
	}
	t.SetInt(position, s.Arg(s.Top()))
	return 0
}

func tableRemove(s *luavm.State) int {
	t := s.CheckTable(1)
	last := t.Len()
	position := s.OptInt(2, last)
	if position < 1 || position > last {
		return 0
	}
	removed := t.GetInt(position)
	s.Spend(int64(last - position))
	for i := position; i < last; i++ {
		t.SetInt(i, t.GetInt(i+1))
	}
	t.SetInt(last, luavm.Value{})
	return s.Return(removed)
}

func tableMaxn(s *luavm.State) int {
	t, largest := s.CheckTable(1), 0.0
	var c luavm.Cursor
	for key, _ := t.Next(&c); key.IsNumber(); key, _ = t.Next(&c) { // number keys come first
		s.Spend(1)
		largest = max(largest, key.Float())
	}
	return s.Return(luavm.Number(largest))
}

func tableForeach(s *luavm.State) int {
	t, f := s.CheckTable(1), s.CheckFunction(2)
	for key, value := t.After(luavm.Value{}); !key.IsNil(); key, value = t.After(key) {
		if result := s.Call1(f.Value(), key, value); !result.IsNil() {
			return s.Return(result)
		}
	}
	return 0
}

func tableForeachi(s *luavm.State) int {
	t, f := s.CheckTable(1), s.CheckFunction(2)
	for i := range t.Len() {
		if result := s.Call1(f.Value(), luavm.Int(i+1), t.GetInt(i+1)); !result.IsNil() {
			return s.Return(result)
		}
	}
	return 0
}

func tableSetn(s *luavm.State) int {
	s.CheckTable(1)
	s.Errorf("'setn' is obsolete")
	return 0
}
