// Package number converts Lua numbers to and from text and integers as the C library does on
// x86-64, with the same results on every architecture.
package number
