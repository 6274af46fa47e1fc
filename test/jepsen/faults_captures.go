package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"time"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/poll"
)

const (
	// importTime is how long moveCaptureSlots waits for other migrations to end.
	importTime = 3 * time.Second
	// lossTime is how long the other nodes continue after each survivor of a recovery has stopped.
	lossTime = 700 * time.Millisecond
)

// moveCaptureSlots migrates the stream's slot, slot 0 with the definitions, or both.
func moveCaptureSlots(n *Nodes, e Event) error {
	stream := strconv.Itoa(int(hashslot.Of([]byte(captureStream))))
	ranges := [][]string{{stream, stream}, {"0", "0"}, {"0", "0", stream, stream}}[e.Draw%3]
	n.moving.Lock()
	defer n.moving.Unlock()
	attempt := e.Node
	err := poll.Until(context.Background(), importTime, func() error {
		attempt++ // a node refuses slots that it already has
		return n.change(n.nth(attempt%len(n.nodes)), append([]string{"IMPORT"}, ranges...)...)
	})
	if err != nil { // another fault is in the way
		n.notes = append(n.notes, fmt.Sprintf("slot ranges %v were not imported: %v", ranges, err))
	} else {
		n.notes = append(n.notes, fmt.Sprintf("began to import slot ranges %v", ranges))
	}
	return nil
}

// recoverFromStale rebuilds the cluster with "quorate recover" after two nodes have lost their
// disks. Every shard has a third replica, but those stop earlier and so miss acknowledged writes.
func recoverFromStale(n *Nodes, e Event) error {
	if err := n.complete(healTime); err != nil {
		return err
	}
	var members []int // beginning with e.Node
	for i := range n.nodes {
		if node := (e.Node + i) % len(n.nodes); n.member[node].Load() {
			members = append(members, node)
		}
	}
	args, flag := []string{"recover", "--yes"}, "--dir"
	for _, survivor := range members[:max(len(members)-2, 1)] {
		if err := n.nodes[survivor].Kill(); err != nil {
			return err
		}
		args, flag = append(args, flag, n.disks[survivor]), "--add"
		time.Sleep(lossTime)
	}
	if err := n.kill(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), healTime)
	defer cancel()
	path, args := n.net.Command(e.Node, n.binary, args)
	out, err := exec.CommandContext(ctx, path, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("quorate recover: %w: %s", err, out)
	}
	err = n.nodes[e.Node].Note(string(out))
	for _, other := range members[1:] {
		err = errors.Join(err, n.wipe(other))
	}
	return errors.Join(err, n.nodes[e.Node].Start()) // heal starts the others
}
