package transport

import "github.com/quorate/quorate/rules"

// ReplyModules writes the list of built-in modules for HELLO and MODULE LIST. A Sentinel has none.
func ReplyModules(s *Session) {
	if s.srv.opts.Sentinel {
		s.Array(0)
		return
	}
	s.Array(len(rules.Modules))
	for _, m := range rules.Modules {
		s.Map(4)
		s.BulkString("name")
		s.BulkString(m.Name)
		s.BulkString("ver")
		s.Int(int64(m.Version))
		s.BulkString("path")
		s.BulkString("")
		s.BulkString("args")
		s.Array(0)
	}
}
