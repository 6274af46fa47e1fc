package backup

import (
	"errors"
	"strings"
	"testing"
)

// The first owner has not dropped its seal when the second seals the slot again.
func TestSlotSealedTwice(t *testing.T) {
	first := &shardFile{sealed: map[uint16]sealedSlot{0: {}}}
	second := &shardFile{sealed: map[uint16]sealedSlot{0: {}}}
	first.serves.Add(1, 16383)
	b := &pointWriter{parts: []*shardFile{first, second}}
	if err := b.assignSlots(false); !errors.Is(err, errSlotOwnership) {
		t.Errorf("the first owner has %q, and the second %q: %v", first.Slots, second.Slots, err)
	}
}

// The old owner has dropped its seal, and the new owner has had no primary since.
func TestSlotWithoutOwner(t *testing.T) {
	var said strings.Builder
	only := &shardFile{}
	only.serves.Add(1, 16383)
	b := &pointWriter{parts: []*shardFile{only}, show: newProgress(&said)}
	err := b.assignSlots(true)
	b.show.end()
	if err != nil || !strings.Contains(said.String(), "no owner") {
		t.Errorf("got %q, %v, want a warning", said.String(), err)
	}
}
