package fsm

import (
	"errors"

	"github.com/quorate/quorate/fsm/script"
)

// Under a memory limit, loaded scripts and libraries count like data. EVAL works without the cache, so
// it uses only a small part of the free memory. Evicting scripts instead would break clients that rely on
// EVALSHA in a transaction, and replicas do not know which ones reads have used.

const (
	// ordinaryFootprint is enough for the scripts of an ordinary application.
	ordinaryFootprint = 12 << 20
	// tinyFootprint is available even after DenyGrowth, for scripts that delete data.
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
	compiling := sc.scripts.compileBytes
	for _, lib := range sc.m.libraries.list {
		count, bytes, compiling = count+1+len(lib.functions), bytes+len(lib.Code), max(compiling, lib.CompileBytes)
	}
	return codeFootprint(count, bytes) + compiling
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

// remember is load for a script that no client has asked to keep.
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
	if !logged && m.memoryIsLimited() && !m.room(bytes) {
		return errors.New(errNoMemory)
	}
	return compile()
}
