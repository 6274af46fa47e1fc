package transport

import "github.com/quorate/quorate/command"

func clusterCommands() []*Command {
	spec := func(name string, flags command.Flags, summary string) command.Spec {
		return command.Spec{Name: name, Arity: 1, Flags: flags, ACL: command.Connection, Group: "cluster",
			Since: "3.0.0", Complexity: "O(1)", Summary: summary}
	}
	const flags = command.Loading | command.Stale | command.Fast
	return []*Command{
		{Run: readonlyCmd, Spec: spec("READONLY", flags, "Allows the connection to read from replicas, whose data may be stale.")},
		{Run: readwrite, Spec: spec("READWRITE", flags, "Cancels READONLY for the connection.")},
		{Run: asking, Spec: spec("ASKING", command.Fast, "Signals that the next command follows an ASK redirect.")},
	}
}

// readonlyCmd implements READONLY.
func readonlyCmd(s *Session, args [][]byte) {
	s.clusterOnly(func() {
		s.readonly = true
		if reader := s.srv.opts.Reader; reader != nil {
			reader()
		}
	})
}

// readwrite implements READWRITE.
func readwrite(s *Session, args [][]byte) { s.clusterOnly(func() { s.readonly = false }) }

// asking implements ASKING.
func asking(s *Session, args [][]byte) { s.clusterOnly(func() { s.asking = true }) }

// clusterDown returns the error for a command with keys while the cluster refuses it, or "".
func (s *Session) clusterDown(slot int, writes func() bool) string {
	down := s.srv.opts.ClusterDown
	if down == nil {
		return ""
	}
	if problem := down(slot, Writes); problem == "" || writes() {
		return problem
	}
	return down(slot, Reads)
}

// clusterOnly is for commands about reading from replicas, where others than those of a cluster have no use for them unless they
// redirect the client, or keys may have their home in another region.
func (s *Session) clusterOnly(do func()) {
	if !s.srv.opts.Router.Cluster() && !s.redirects && !s.readonly && (s.srv.opts.InRegions == nil || !s.srv.opts.InRegions()) {
		s.Error(errClusterOff)
		return
	}
	do()
	s.OK()
}
