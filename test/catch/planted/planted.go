// Package planted is the switch that enables one planted bug. Only the changed sources that
// test/catch generates import it.
package planted

import "os"

// Env is the name of the environment variable that holds the sentence of the enabled bug.
const Env = "QUORATE_PLANTED"

var enabled = os.Getenv(Env)

// On reports whether the bug with this sentence is enabled.
func On(bug string) bool { return bug == enabled }
