// Package lua51 runs the official Lua 5.1 test suite on Quorate's Lua engine.
//
// The suite is not in this repository. By default the test uses the copy in the Go module
// github.com/yuin/gopher-lua, in which some assertions are disabled. To use an unedited copy,
// unpack https://www.lua.org/tests/lua5.1-tests.tar.gz and name its directory:
//
//	LUA_SUITE=/path/to/lua5.1-tests go test -v ./test/suites/lua51
//
// The suite assigns global variables, so each file runs on a new State with the standard libraries
// instead of in the sandbox. The test logs the number of assertions that each file has run.
//
// The tables in files_test.go list the files and sections that are skipped. A skip is valid only if
// the sandbox of redis-server 7.0 cannot run the section either, or if Quorate differs on purpose
// (see package test/compat/luagen). Any other failure is a bug: do not add a skip to avoid it.
package lua51
