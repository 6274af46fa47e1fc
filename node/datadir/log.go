package datadir

import (
	"github.com/hashicorp/raft"
)

// This file has helpers for rewriting the Raft logs of a stopped node. A conversion to another log
// store, and a recovery from a lost majority, both empty the destination before they copy entries.

// EmptyLog deletes all entries of a log.
func EmptyLog(l raft.LogStore) error {
	first, last, err := LogBounds(l)
	if err != nil || first == 0 {
		return err
	}
	return l.DeleteRange(first, last)
}

// LogBounds returns the first and last index of a log, or zeros if it is empty.
func LogBounds(l raft.LogStore) (first, last uint64, err error) {
	if first, err = l.FirstIndex(); err == nil {
		last, err = l.LastIndex()
	}
	return first, last, err
}
