package fsm

import (
	"errors"

	"github.com/quorate/quorate/fsm/internal/local"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/rules"
)

// This file keeps the caching, compiling and running of Lua scripts from exhausting the process's
// memory. Replicas must decide alike, so logged commands are checked against the "allowance": a
// memory budget that the primary logs with the entry. An allowance of 0 means that there is no
// limit. A write that another server or shard has already committed is exempt (cannotRefuse).
//
// Loaded scripts and libraries count like data. EVAL works without the cache, so
// it uses only a small part of the free memory. Evicting scripts instead would break clients that rely on
// EVALSHA in a transaction, and replicas do not know which ones reads have used.

const (
	// ordinaryFootprint is enough for the scripts of an ordinary application.
	ordinaryFootprint = 12 << 20
	// tinyFootprint is available even when memory is exhausted, for scripts that delete data.
	tinyFootprint = 512 << 10
)

// codeFootprint estimates the memory for that many scripts or libraries with that much text, including
// their compiled forms and the copies for a snapshot. Changing it needs a feature level.
func codeFootprint(count, bytes int) int64 { return 1024*int64(count) + 12*int64(bytes) }

// footprintWith returns codeFootprint for the cache and one more script.
func (s *scriptCache) footprintWith(more *script.Script) int64 {
	return codeFootprint(len(s.order)+1, s.bytes+len(more.Body))
}

// Footprint estimates the memory for the scripts and function libraries, which Machine.Used omits. It
// includes what is needed to compile them again after a restart.
func (sc *Scripting) Footprint() int64 {
	count, bytes := sc.Scripts()
	compiling, states := sc.scripts.compileBytes, int64(0)
	for _, lib := range sc.m.libraries.list {
		count, bytes, compiling = count+1+len(lib.functions), bytes+len(lib.Code), max(compiling, lib.CompileBytes)
		states += lib.StateBytes()
	}
	return codeFootprint(count, bytes) + compiling + states
}

// load adds a script to the cache if memory allows it.
func (sc *Scripting) load(s *script.Script) bool {
	if m := sc.m; m.allowance > 0 && !m.cannotRefuse() && sc.scripts.footprintWith(s) > tinyFootprint {
		cost := codeFootprint(1, len(s.Body))
		if m.exhausted || m.ks.Used()+cost+s.CompileBytes >= m.allowance {
			return false
		}
		m.allowance -= cost
	}
	return sc.scripts.add(s)
}

// remember is load for a script that no client has asked to keep, such as that of EVAL. It lets the
// cache grow only to an eighth of the free memory, or to ordinaryFootprint if that is more.
func (sc *Scripting) remember(s *script.Script) bool {
	m := sc.m
	share := max((m.allowance-m.ks.Used())/8, ordinaryFootprint)
	return (m.allowance == 0 || m.cannotRefuse() || sc.scripts.footprintWith(s)+s.CompileBytes <= share) && sc.load(s)
}

// compileIfAffordable calls compile, which needs that many bytes, or returns errNoMemory. logged means
// that all replicas must decide alike.
func (m *Machine) compileIfAffordable(bytes int64, logged bool, compile func() error) error {
	if bytes == 0 {
		return compile()
	}
	if logged && !m.allows(bytes) {
		return errors.New(errNoMemory)
	}
	if end := m.awaitMemory(bytes); end != nil {
		defer end()
	}
	if !logged && m.room != nil && !m.room(bytes) {
		return errors.New(errNoMemory)
	}
	return compile()
}

// admitScript limits how many unlogged scripts run at once. gate is a semaphore, sized so that
// scripts of smallScript bytes each take at most half of the free memory (scriptRoom is a quarter).
// admitScript acquires it and returns true, or returns false at once if the machine has no meter.
func (m *Machine) admitScript(gate *local.Gate) bool {
	if m.scriptRoom == nil {
		return false
	}
	// A node has two gates, for reads and for dry runs, and local.Running can track 64 scripts.
	const fewest, most = 2, 32
	room := m.scriptRoom()
	gate.Enter(int(min(max(2*room/smallScript(room), fewest), most)))
	return true
}

// runLibrary compiles and runs the code of a new library. It returns the code's own error as failure, and a
// lack of memory as refusal.
func (m *Machine) runLibrary(lib *script.Library, how libraryLoad) (failure, refusal error) {
	if m.allowance > 0 && !m.cannotRefuse() {
		lib.MostBytes = max((m.allowance-m.ks.Used())/4, smallNeeds)
	}
	refusal = m.compileIfAffordable(lib.CompileBytes, true, func() error {
		if _, failure = m.interp.Load(lib, how.level, how.log); errors.Is(failure, script.ErrLibraryMemory) {
			return errors.New(errNoMemory)
		}
		return nil
	})
	if m.allowance > 0 {
		m.allowance = max(m.allowance-lib.StateBytes(), 1)
	}
	return failure, refusal
}

// afterWrites corrects the result of a command that lacks memory in a script that has written. That
// error can become the script's own, and must then not claim that nothing was executed.
func (h *scriptHost) afterWrites(reply []byte, refused string) ([]byte, string) {
	switch {
	case !h.rules().Has(rules.Allowances):
	case refused == "-"+errNoMemory:
		refused = "-" + errScriptNoMemory
	case string(reply) == "-"+errNoMemory+"\r\n":
		reply = []byte("-" + errScriptNoMemory + "\r\n")
	}
	return reply, refused
}
