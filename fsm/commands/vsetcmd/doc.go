// Package vsetcmd implements the vector sets of Redis 8: VADD, VSIM and their family.
//
// This package has the commands, the quantization and the encoding. Package vectorset stores and
// searches the elements, and package filter evaluates FILTER expressions.
package vsetcmd
