package sweep

import (
	"strconv"
	"strings"

	"github.com/quorate/quorate/test/wire"
)

// The ordinary fixtures are neither leases nor captures, because those would make the server refuse
// other commands, such as SWAPDB. This pass repeats the commands that treat them specially.

// sweepCoordination sends the stream commands to the stream of a capture, and the lease commands with
// a valid token.
func (s *sweeper) sweepCoordination() {
	stream, lease := s.tag+"stream", s.tag+"string"
	for _, c := range s.commands {
		switch {
		case c.group == "stream":
			s.talk(s.writer, []string{"DEL", stream}, []string{"CHANGES", "CREATE", stream, "VALUES", "100", "KEEP", "4kb"},
				[]string{"XGROUP", "CREATE", stream, "a", "0"}, []string{"INCR", s.tag + "captured"})
			s.send(c)
		case c.name == "fence" || strings.HasPrefix(c.name, "lease|"):
			s.talk(s.writer, []string{"DEL", lease})
			token, _ := ask(s.writer, "LEASE", "ACQUIRE", lease, "a", "60000") // Some roles have no leases.
			s.g.fixed = map[string]string{"key": lease, "token": digits(token)}
			s.send(c)
			s.g.fixed = nil
		}
	}
	s.dropCaptures()
}

func (s *sweeper) dropCaptures() {
	list, _ := ask(s.writer, "CHANGES", "LIST") // A Sentinel has no captures.
	for _, capture := range list.Elems {
		f := fields(capture)
		s.talk(s.writer, []string{"SELECT", digits(f["db"])}, []string{"CHANGES", "DROP", string(f["name"].Str)})
	}
}

// digits returns an integer reply as an argument, or 0 for any other reply.
func digits(r wire.Reply) string {
	n, _ := r.Int()
	return strconv.FormatInt(n, 10)
}
