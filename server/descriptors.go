package server

import (
	"os"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/slots"
)

// ownDescriptors returns how many descriptors a node needs for its replicas and its links to other nodes: by what its directory has, or else by what it is to
// begin with. What it needs later on, it takes from clients (package descriptors).
func ownDescriptors(s *config.Settings) uint64 {
	known, _ := datadir.ReadAddresses(s.DataPath()) // the node says what is wrong with the file
	others := max(len(known), len(s.InitialNodes)-1)
	entries, _ := os.ReadDir(s.DataPath()) // a new node has none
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
