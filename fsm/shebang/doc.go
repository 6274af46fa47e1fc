// Package shebang parses the first line of Lua scripts and function libraries, such as
// "#!lua flags=no-writes" or "#!lua name=locks". Both Lua engines use it, so a change to what it
// accepts needs a feature level.
package shebang
