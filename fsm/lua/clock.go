package lua

import glua "github.com/yuin/gopher-lua"

// stepTime is the approximate duration of an interpreter step, in seconds.
const stepTime = 20e-9

// serverName is the value of redis.SERVER_NAME. It matches the name that clients see.
const serverName = "redis"

// openClock creates the os table, which has only os.clock. The clock counts the script's steps
// instead of real time, so that all replicas get the same result.
func (e *env) openClock() {
	e.os = e.L.NewTable()
	e.os.RawSetString("clock", e.L.NewFunction(func(L *glua.LState) int {
		L.Push(glua.LNumber(float64(e.steps-e.budget.Steps()) * stepTime))
		return 1
	}))
	e.L.G.Global.RawSetString("os", e.os)
}

// showClock exposes or hides the os table and redis.SERVER_NAME, depending on e.clock. Like the
// redis table, they are never visible while a library loads, so that a replica that restores a
// snapshot registers the same functions.
func (e *env) showClock() {
	clock, name := glua.LValue(glua.LNil), glua.LValue(glua.LNil)
	if e.clock {
		clock, name = e.os, glua.LString(serverName)
	}
	for _, globals := range []*glua.LTable{e.L.G.Global, e.runGlobals} {
		globals.RawSetString("os", clock)
	}
	for _, redis := range []*glua.LTable{e.redis, e.functionRedis} {
		redis.RawSetString("SERVER_NAME", name)
	}
}
