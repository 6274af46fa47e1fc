package command

// Access classifies a command's effect on data, which decides whether it is refused, paused or
// allowed on a replica. The values are in ascending order of effect, so a transaction's access is
// the maximum of its commands'.
type Access uint8

// The kinds of access.
const (
	AccessReads     Access = iota // it changes nothing
	AccessPropagate               // it changes no visible data, but is replicated: PUBLISH, PFCOUNT
	AccessMayWrite                // a script without declared flags; each write is checked separately
	AccessWrites                  // a write, or a script that declares that it may write
)

// Access returns a command's access according to its flags. A script's own flags may refine it: see
// fsm.Machine.ScriptAccess.
func (s *Spec) Access() Access {
	switch {
	case s.Flags.Has(Write):
		return AccessWrites
	case !s.Flags.Has(MayReplicate):
		return AccessReads
	case s.ACL&Scripting != 0:
		return AccessMayWrite
	}
	return AccessPropagate
}
