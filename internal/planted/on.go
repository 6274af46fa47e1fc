//go:build hooks

package planted

import "os"

var chosen = Bug(os.Getenv("QUORATE_PLANTED"))

// Tests reports whether this is a test build, which may run expensive checks.
const Tests = true

// On reports whether QUORATE_PLANTED enables the bug.
func On(b Bug) bool { return b == chosen }
