package transport

import "github.com/quorate/quorate/command"

func waitAOFCommand() *Command {
	return &Command{Run: waitAOF, Spec: command.Spec{Name: "WAITAOF", Arity: 4, Flags: command.NoScript | command.Blocking,
		ACL: command.Connection, Group: "generic", Since: "7.2.0", Complexity: "O(1)", Syntax: "numlocal numreplicas timeout",
		Tips:    []string{"request_policy:all_shards", "response_policy:agg_min"},
		Summary: "Waits until the connection's last write is on stable storage locally and on the given number of replicas.",
		Differs: "The command refers to the Raft log, regardless of `appendonly`. An " +
			"acknowledged write is already on stable storage on a majority, but the command " +
			"counts a follower only once it has applied the write. Witnesses are not counted.\n" +
			"Servers that replicate from this node with `SYNC` are counted when the write is " +
			"in their append-only files.\n" +
			"The command fails unless `appendfsync` is `always`."}}
}

// errLazySync replaces Redis's error for a server with appendonly disabled.
const errLazySync = "ERR WAITAOF cannot be used unless appendfsync is always: writes are answered before they are on stable storage."

// waitAOF implements WAITAOF numlocal numreplicas timeout. It never waits for numlocal, because the
// primary acknowledges a write only after storing it in its own log.
//
// Source: Redis 7.2 docs for WAITAOF.
func waitAOF(s *Session, args [][]byte) {
	local, ok := parseLength(args[1])
	if !ok {
		s.Error(errNotInteger)
		return
	}
	if local < 0 || local > 1 {
		s.Error("ERR value is out of range, value must between 0 and 1")
		return
	}
	want, ok := parseLength(args[2])
	if !ok || want < 0 {
		s.Error("ERR value is out of range, must be positive")
		return
	}
	timeout, ok := s.timeoutArg(args[3])
	if !ok {
		return
	}
	at, ok := s.lastWrite("ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local and are not propagated.")
	if !ok {
		return
	}
	if lazy := s.srv.opts.LazySync; lazy != nil && lazy() {
		s.Error(errLazySync)
		return
	}
	if have, ok := s.awaitReplicas(want, timeout, func() int { return s.srv.acked(at, (*feed).keeps) }); ok {
		s.Array(2)
		s.Int(1)
		s.Int(int64(have))
	}
}
