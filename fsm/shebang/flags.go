package shebang

// Flags say what a script or function may do.
type Flags uint8

// The flags of Redis 7.0. Compat marks a script without a "#!" line.
const (
	NoWrites Flags = 1 << iota
	AllowOOM
	AllowStale
	NoCluster
	AllowCrossSlot
	Compat
)

// flagNames is in the order of the constants, in which FUNCTION LIST shows them.
var flagNames = [...]string{"no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"}

// Has reports whether all flags of g are set in f.
func (f Flags) Has(g Flags) bool { return f&g == g }

// Names returns the names of the flags.
func (f Flags) Names() []string {
	var names []string
	for i, name := range flagNames {
		if f.Has(1 << i) {
			names = append(names, name)
		}
	}
	return names
}

// FlagNamed returns the flag with the given name.
func FlagNamed(name string) (Flags, bool) {
	for i, known := range flagNames {
		if known == name {
			return 1 << i, true
		}
	}
	return 0, false
}
