package script

import (
	"cmp"

	"github.com/quorate/quorate/fsm/lua"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// This file runs scripts and functions on the old Lua engine, gopher-lua (fsm/lua). Each log entry
// has a feature level, which fixes its behaviour across releases. Entries below rules.LuaEngine
// must run on this engine, so that they have the same effect on every replica and in every replay.

type (
	legacyInterpreter = lua.Interpreter
	legacyScript      = *lua.Script
)

// legacyLibrary is a library that the old engine has loaded.
type legacyLibrary struct {
	functions []*Registration
	byName    map[string]*lua.Function
}

func (s *Script) compiledLegacy() (legacyScript, error) {
	return s.legacy.get(func() (legacyScript, error) { return lua.NewScript(s.Body) })
}

func (in *Interpreter) loadLegacy(lib *Library, level rules.Level, log func(int, string)) (legacyLibrary, error) {
	return lib.legacy.get(func() (legacyLibrary, error) {
		old, err := in.legacy.LoadLibrary(lib.Code, level.Has(rules.ScriptVersion), log, func(string) error { return nil })
		if err != nil {
			return legacyLibrary{}, err
		}
		loaded := legacyLibrary{byName: map[string]*lua.Function{}}
		for _, f := range old.Functions {
			loaded.byName[f.Name] = f
			loaded.functions = append(loaded.functions,
				&Registration{Name: f.Name, Description: f.Description, Described: f.Described, Flags: f.Flags})
		}
		return loaded, nil
	})
}

func (in *Interpreter) runLegacy(s *Script, c *Call, w *resp.Writer) (finished bool) {
	old, err := s.compiledLegacy()
	if err != nil {
		w.Error(err.Error())
		return true
	}
	return in.legacy.Run(old, legacyCall(c), w)
}

func (in *Interpreter) callLegacy(f *Function, c *Call, w *resp.Writer) (finished bool) {
	old, err := in.loadLegacy(f.Library, rules.Newest, nil)
	switch {
	case err != nil:
		w.Error(err.Error())
	case old.byName[f.Name] == nil:
		w.Error(errNoFunction)
	default:
		return in.legacy.CallFunction(old.byName[f.Name], legacyCall(c), w)
	}
	return true
}

// legacyCall selects the behaviour of the call's level. A run that is not logged gets the newest
// behaviour, except for the form of numbers, with which it may look up what logged scripts wrote.
func legacyCall(c *Call) *lua.Call {
	has := func(rule rules.Level) bool { return !c.Logged || c.Level.Has(rule) }
	return &lua.Call{
		Host: c.Host, Keys: c.Keys, Args: c.Args, Seed: c.Seed,
		Stop: c.Stop, Steps: c.Steps, Bytes: min(c.Bytes, cmp.Or(c.Live, c.Bytes)), First: c.First, More: c.More,
		Numerals: has(rules.ScriptNumerals), Redis72: has(rules.ScriptVersion), Clock: has(rules.ScriptClock),
		ShortNumbers: c.Level.Has(rules.ShortNumbers),
	}
}
