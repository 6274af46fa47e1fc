package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/poll"
)

// importTime is how long moveCaptureSlots waits for other migrations to end.
const importTime = 3 * time.Second

// moveCaptureSlots migrates the stream's slot, slot 0 with the definitions, or both.
func (n *Nodes) moveCaptureSlots(e Event) error {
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
