//go:build hooks

package planted

import "os"

// A planted Bug is a deliberate fault in the product's code, guarded by On. This file lets a test
// build enable one, so that test/catch can prove that the tests detect it.

var chosen = Bug(os.Getenv("QUORATE_PLANTED"))

// Tests reports whether this is a test build, which may run expensive checks.
const Tests = true

// On reports whether QUORATE_PLANTED enables the bug.
func On(b Bug) bool { return b == chosen }
