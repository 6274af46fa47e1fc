package stdlib

import "github.com/quorate/quorate/fsm/luavm"

// Libraries holds what the libraries of one State remember during a run.
type Libraries struct {
	json      jsonConfig
	addresses map[luavm.Value]int // what tostring has shown in place of addresses

	pause, stepMultiplier int // settings of the garbage collector, which have no effect
}

// Open adds the libraries to the globals of s.
func Open(s *luavm.State) *Libraries {
	l := &Libraries{}
	l.Reset()
	l.openBase(s)
	strings := openString(s)
	for _, lib := range []struct {
		name  string
		table *luavm.Table
	}{
		{"string", strings}, {"table", openTable(s)}, {"math", openMath(s)}, {"bit", openBit(s)},
		{"cjson", openJSON(s, &l.json)}, {"cmsgpack", openMsgpack(s)}, {"struct", openStruct(s)},
		{"coroutine", openCoroutine(s)},
	} {
		s.Globals.SetField(lib.name, lib.table.Value())
	}
	s.StringMetatable = s.NewTable(0, 1)
	s.StringMetatable.SetField("__index", strings.Value())
	return l
}

// Reset forgets what a run has left behind. In Redis the settings of cjson last until the server
// stops, but here a replica that has restarted must compute what the others do.
func (l *Libraries) Reset() { *l = Libraries{json: defaultJSON, pause: 200, stepMultiplier: 200} }

// Entry is a function of a library.
type Entry struct {
	Name     string
	Function luavm.Native
}

// Register adds functions to a table, and returns the table.
func Register(s *luavm.State, t *luavm.Table, entries []Entry) *luavm.Table {
	for _, e := range entries {
		t.SetField(e.Name, s.NewNative(e.Function).Value())
	}
	return t
}

func newLibrary(s *luavm.State, entries []Entry) *luavm.Table {
	return Register(s, s.NewTable(0, len(entries)), entries)
}

// checkStack raises Redis's error if the running function may not push n more values.
func checkStack(s *luavm.State, n int, what string) {
	if s.Top()+n > luavm.MaxNativeValues {
		s.Errorf("stack overflow (%s)", what)
	}
}

// checkOption returns the index of word in words, or raises an error about the nth argument.
func checkOption(s *luavm.State, n int, word string, words ...string) int {
	word = luavm.CString(word)
	for i, w := range words {
		if w == word {
			return i
		}
	}
	s.ArgError(n, "invalid option '"+word+"'")
	return 0
}
