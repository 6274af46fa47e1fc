// Package rladmin implements the syntax and output of Redis Enterprise's rladmin, so that familiar
// commands and existing scripts work.
//
// A [Shell] runs each line through the REST API, as "quorate manager" does. One grammar drives
// execution, completion and help. An unsupported command fails with advice on what to do instead.
package rladmin
