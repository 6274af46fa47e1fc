package server

import (
	"os"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/slots"
)

// ownDescriptors estimates how many file descriptors a node needs for its replicas and peer
// connections. It uses the data directory, or the initial configuration for a new node. If the node
// needs more later, it takes them from the clients' share (package descriptors).
func ownDescriptors(s *config.Settings) uint64 {
	known, _ := datadir.ReadAddresses(s.DataPath()) // Opening the node reports any error.
	others := max(len(known), len(s.InitialNodes)-1)
	entries, _ := os.ReadDir(s.DataPath()) // A new node has no directory.
	groups := 0
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), datadir.GroupPrefix) {
			groups++
		}
	}
	if nodes := max(others+1, slots.Replicas); groups == 0 {
		groups = (int(s.InitialGroups)*slots.Replicas + nodes - 1) / nodes
	}
	return uint64(groups + 2*others)
}
