// Package rladmin implements the syntax and output of Redis Enterprise's rladmin, so that familiar
// commands and existing scripts work. Like "quorate manager" it asks a manager over the REST API.
// What that can't do is refused, with what to do instead.
//
//   - rladmin.go: a line of words, from where it comes to what it prints
//   - grammar.go: what can stand where, for running, completing and explaining words
//   - words.go, shards.go: the commands
//   - prompt.go: the prompt with its completion
package rladmin
