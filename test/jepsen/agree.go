package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/quorate/quorate/test/poll"
)

// agree waits until all replicas of each group have applied the same entries with the same result.
func (n *Nodes) agree(limit time.Duration) error {
	return poll.Until(context.Background(), limit, n.differ)
}

func (n *Nodes) differ() error {
	for _, p := range n.nodes {
		if log, err := os.ReadFile(p.LogPath()); err == nil && bytes.Contains(log, []byte("digests=")) {
			return fmt.Errorf("%s has found replicas that differ: see its log", p.Name())
		}
	}
	first := map[string]string{}
	for i := range n.nodes {
		if !n.member[i].Load() {
			continue
		}
		groups, err := n.groups(i)
		if err != nil {
			return err
		}
		for name, g := range groups {
			if name == "group0" { // it has no data
				continue
			}
			state := fmt.Sprintf("applied=%s chain=%s", g["applied"], g["chain"])
			if first[name] == "" {
				first[name] = state
			} else if first[name] != state {
				return fmt.Errorf("replicas of %s differ: node %d has %s, another %s", name, i, state, first[name])
			}
		}
	}
	if len(first) == 0 {
		return errors.New("INFO quorate names no group")
	}
	return nil
}
