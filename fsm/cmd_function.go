package fsm

import (
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/internal/local"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/fsm/shebang"
	"github.com/quorate/quorate/glob"
)

// functionCommands are FCALL, FCALL_RO and FUNCTION.
//
// A library's variables outside of its functions are as its code has set them
// at each call: what a call does to them is gone with it, since it would be
// lost in a snapshot.
var functionCommands = []*Command{
	{Write: onWrite(fcall), Script: call.FunctionName, Spec: command.Spec{
		Name: "FCALL", Arity: -3, Flags: evalFlags | command.MayReplicate, ACL: command.Scripting, Keys: scriptKeys(evalRW, evalNotesRW),
		Group: "scripting", Since: "7.0.0", Complexity: "Depends on the function that is executed.",
		Syntax:  "function numkeys [key ...] [arg ...]",
		Summary: "Calls a function.",
	}},
	{Read: onRead(fcallRO), Bound: true, Spec: command.Spec{
		Name: "FCALL_RO", Arity: -3, Flags: evalFlags | command.ReadOnly, ACL: command.Scripting, Keys: scriptKeys(evalRO, evalNotesRO),
		Group: "scripting", Since: "7.0.0", Complexity: "Depends on the function that is executed.",
		Syntax:  "function numkeys [key ...] [arg ...]",
		Summary: "Calls a read-only function.",
	}},
	functionContainer,
}

// fcall implements FCALL function numkeys [key ...] [arg ...].
//
// Source: Redis 7.0 docs for FCALL.
func fcall(c *frame) {
	f, nkeys, ok := c.function()
	if !ok || !c.checkFlags(f.Flags, false) {
		return
	}
	h := c.writeHost(f.Flags, nkeys)
	defer h.free()
	defer c.enter(&local.Script{Function: true, Name: f.Name, Command: c.Args, Logged: true})()
	mark := c.Mark()
	c.m.interp.CallFunction(f, c.scriptCall(h, nkeys), c.Writer)
	h.conclude(mark)
	f.Wrote.Store(h.wrote)
}

// fcallRO implements FCALL_RO function numkeys [key ...] [arg ...].
func fcallRO(c *frame) {
	f, nkeys, ok := c.function()
	if !ok || !c.checkFlags(f.Flags, true) {
		return
	}
	c.readFunction(f, c.scriptCall(c.host(f.Flags, nkeys, true), nkeys))
}

// readFunction runs a function that may only read, or one that is tried.
func (c *frame) readFunction(f *script.Function, call *script.Call) (finished bool) {
	return c.runRead(call, &local.Script{Function: true, Name: f.Name, Command: c.Args}, func(call *script.Call) bool {
		return c.m.interp.CallFunction(f, call, c.Writer)
	})
}

// function finds the function and the number of keys of FCALL, or writes the
// error.
func (c *frame) function() (*script.Function, int, bool) {
	f := c.m.libraries.functions[strings.ToLower(string(c.Args[1]))]
	if f == nil {
		c.Error("ERR Function not found")
		return nil, 0, false
	}
	n, ok := keyspace.ParseInt(c.Args[2])
	switch {
	case !ok:
		c.Error("ERR Bad number of keys provided")
	case n > int64(len(c.Args)-3):
		c.Error(call.ErrNumKeysArgs)
	case n < 0:
		c.Error("ERR Number of keys can't be negative")
	default:
		return f, int(n), true
	}
	return nil, 0, false
}

// functionList implements FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE].
func functionList(c *frame) {
	withCode, pattern := false, []byte(nil)
	for i := 2; i < len(c.Args); i++ {
		switch arg := c.Args[i]; {
		case !withCode && call.IsWord(arg, "WITHCODE"):
			withCode = true
		case pattern == nil && call.IsWord(arg, "LIBRARYNAME"):
			i++
			if i == len(c.Args) {
				c.Error("ERR library name argument was not given")
				return
			}
			pattern = append([]byte{}, c.Args[i]...)
		default:
			c.Error("ERR Unknown argument " + call.CString(arg))
			return
		}
	}
	var found []library
	for _, lib := range c.m.libraries.list {
		if pattern == nil || glob.Match(pattern, []byte(lib.Name), true) {
			found = append(found, lib)
		}
	}
	c.Array(len(found))
	for _, lib := range found {
		describeLibrary(&c.Request, lib, withCode)
	}
}

func describeLibrary(c *Request, lib library, withCode bool) {
	if withCode {
		c.Map(4)
	} else {
		c.Map(3)
	}
	c.BulkString("library_name")
	c.BulkString(lib.Name)
	c.BulkString("engine")
	c.BulkString(shebang.Engine)
	c.BulkString("functions")
	c.Array(len(lib.functions))
	for _, f := range lib.functions {
		c.Map(3)
		c.BulkString("name")
		c.BulkString(f.Name)
		c.BulkString("description")
		if f.Described {
			c.BulkString(f.Description)
		} else {
			c.Null()
		}
		c.BulkString("flags")
		names := f.Flags.Names()
		c.Set(len(names))
		for _, name := range names {
			c.Simple(name)
		}
	}
	if withCode {
		c.BulkString("library_code")
		c.BulkString(lib.Code)
	}
}

// functionStats implements FUNCTION STATS.
func functionStats(c *frame) { c.aside(functionStatsAside) }

func functionStatsAside(c *AsideCall) {
	s := c.Running.Oldest()
	if s != nil && !s.Function {
		c.Error(local.ErrBusyScript)
		return
	}
	c.Map(2)
	c.BulkString("running_script")
	if s == nil {
		c.Null()
	} else {
		c.Map(3)
		c.BulkString("name")
		c.BulkString(s.Name)
		c.BulkString("command")
		c.Array(len(s.Command))
		for _, arg := range s.Command {
			c.Bulk(arg)
		}
		c.BulkString("duration_ms")
		c.Int(local.NowMilli() - s.Since)
	}
	c.BulkString("engines")
	c.Map(1)
	c.BulkString(shebang.Engine)
	c.Map(2)
	c.BulkString("libraries_count")
	c.Int(c.Stats.Libraries.Load())
	c.BulkString("functions_count")
	c.Int(c.Stats.Functions.Load())
}

// functionKill implements FUNCTION KILL; see scriptKill.
func functionKill(c *frame) { c.aside(functionKillAside) }

func functionKillAside(c *AsideCall) { killScript(c, true) }

// functionHelp implements FUNCTION HELP.
func functionHelp(c *frame) {
	c.Help("FUNCTION",
		"LOAD [REPLACE] <FUNCTION CODE>", "Load a library; its first line names it.",
		"DELETE <LIBRARY NAME>", "Delete a library.",
		"LIST [LIBRARYNAME PATTERN] [WITHCODE]", "Describe the libraries and their functions.",
		"STATS", "Return which function runs, and how many there are.",
		"KILL", "End the read-only function that is running.",
		"FLUSH [ASYNC|SYNC]", "Delete all libraries. The two modes are the same.",
		"DUMP", "Return a payload of all libraries.",
		"RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]", "Load the libraries of a payload.",
	)
}
