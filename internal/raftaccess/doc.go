// Package raftaccess provides access to unexported methods and fields of hashicorp/raft.
//
// The library makes no compatibility promise for any of them, so review this package whenever you
// upgrade it. Each declaration explains why the public API is not enough, and the tests check the
// behavior that Quorate relies on. test/arch checks that no other package uses such access.
//
// Methods are bound with go:linkname. If the library removes or renames one, the program fails to
// link, but the linker does not check signatures. Fields are found by name and type, and FieldsOf
// panics if either has changed.
//
// The alternative is a fork that exports these names. The compiler would then check them, but every
// upstream fix would have to be merged, and a replace directive would break "go install".
package raftaccess
