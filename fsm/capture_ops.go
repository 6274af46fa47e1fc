package fsm

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
)

// A capture (CHANGES CREATE) records the changes to selected keys in a stream. Each shard queues
// its changes as items in an outbox until the stream's shard has them. That shard's position
// records which items it has. If items may have been lost, all shards enter a new epoch (package
// capture).
//
// The definitions are in the catalog, of which every shard has a copy. The authoritative copy (the
// "master") is a hidden key in slot 0. A capture is added as inactive, and activated once all
// shards know it, so that its stream starts only when all of them record changes.

// Primaries drive captures with two internal commands, whose last argument is binary:
//
//	#CAPTURES message        changes the catalog or an outbox
//	#DELIVER stream batches  appends other shards' items
//
// Both may be repeated or arrive late. #DELIVER names the stream as its key, so that it waits while
// a cross-shard transaction has locked the stream.
var (
	capturesCommand = &Command{Write: onWrite(applyCaptureMessage), Level: rules.Captures, Binary: true,
		Spec: command.Spec{Name: "#CAPTURES", Arity: 2}}
	deliverCommand = &Command{Write: onWrite(deliverBatches), Level: rules.Captures, Binary: true,
		Spec: command.Spec{Name: "#DELIVER", Arity: 3, Keys: command.FirstArg(command.KeyRW | command.KeyInsert)}}
)

const errCaptureMessage = "ERR malformed message about captures"

// CaptureMessage is the argument of #CAPTURES. Its first byte is its kind.
type CaptureMessage []byte

const (
	addMessage         = 'c'
	activateMessage    = 'a'
	dropMessage        = 'd'
	cancelMessage      = 'x'
	catalogMessage     = 'h'
	acknowledgeMessage = 'p'
	restartMessage     = 'r'
	lossMessage        = 'l'
	indexesMessage     = 'i'
)

// AddCapture adds an inactive capture to the catalog's master.
func AddCapture(def *catalog.Capture) CaptureMessage { return def.Append([]byte{addMessage}) }

// ActivateCapture records in the master that all shards know a capture.
func ActivateCapture(id uint64) CaptureMessage {
	return wire.AppendNumbers([]byte{activateMessage}, id)
}

// DropCapture removes a capture from the master.
func DropCapture(id uint64) CaptureMessage { return wire.AppendNumbers([]byte{dropMessage}, id) }

// CancelCapture is like DropCapture, but has no effect on an active capture. It withdraws a new
// capture whose stream cannot be created, because another key has its name.
func CancelCapture(id uint64) CaptureMessage { return wire.AppendNumbers([]byte{cancelMessage}, id) }

// HearCatalog tells a shard about another shard's catalog, which is how new versions spread. The
// caller may append the result of Captures.vectors, which identifies that shard's undelivered
// items.
func HearCatalog(c catalog.Catalog) CaptureMessage { return c.Append([]byte{catalogMessage}) }

// AcknowledgeItems tells a shard the position of a stream, so that it drops the delivered items
// from its outbox. A position with only an epoch makes a shard in an earlier epoch enter that one.
func AcknowledgeItems(id uint64, p *capture.Position) CaptureMessage {
	return p.Append(wire.AppendNumbers([]byte{acknowledgeMessage}, id))
}

// RestartCapture ends an epoch in which items were lost.
func RestartCapture(id uint64, epoch capture.Epoch) CaptureMessage {
	return wire.AppendNumbers([]byte{restartMessage}, id, uint64(epoch))
}

// WritesLost tells a shard that it may have lost acknowledged writes, and their items with them. It
// then begins a new epoch for all captures.
func WritesLost() CaptureMessage { return []byte{lossMessage} }

// Op returns the operation that applies the message.
func (msg CaptureMessage) Op() Op {
	return Op{Cmd: capturesCommand, Args: [][]byte{[]byte("#captures"), msg}, Slot: -1}
}

// DeliverItems returns the operation that appends batches to a capture's stream.
func DeliverItems(def *catalog.Capture, batches []capture.Batch) Op {
	b := wire.AppendNumbers(nil, def.ID)
	for i := range batches {
		b = batches[i].Append(b)
	}
	return Op{Cmd: deliverCommand, Args: [][]byte{[]byte("#deliver"), []byte(def.Name), b}, DB: def.DB, Slot: -1}
}

// DrivesCaptures reports whether the operation is one of the two commands.
func (o *Op) DrivesCaptures() bool { return o.Cmd == capturesCommand || o.Cmd == deliverCommand }

func applyCaptureMessage(c *frame) {
	r, refusal := &wire.Reader{Rest: c.Args[1]}, ""
	switch kind := r.Byte(); kind {
	case addMessage, activateMessage, dropMessage, cancelMessage:
		refusal = catalogKeeper{c.m}.apply(kind, r)
	case indexesMessage:
		refusal = catalogKeeper{c.m}.setIndexes(r)
	default:
		c.m.Captures().apply(kind, r)
	}
	switch {
	case r.Bad:
		c.Error(errCaptureMessage)
	case refusal != "":
		c.Error(refusal)
	default:
		c.OK()
	}
}

// apply runs a message for the master, and returns its error reply or "".
func (k catalogKeeper) apply(kind byte, r *wire.Reader) string {
	if refusal := k.refusal(); refusal != "" {
		return refusal
	}
	k.review() // The slot may have arrived in this entry.
	switch kind {
	case addMessage:
		if def := catalog.ReadCapture(r); !r.Bad {
			return k.add(def)
		}
	case activateMessage:
		k.activate(r.Number())
	default:
		k.drop(r.Number(), kind == dropMessage)
	}
	return ""
}

// apply runs a message for any shard.
func (c Captures) apply(kind byte, r *wire.Reader) {
	switch kind {
	case catalogMessage:
		if other := catalog.Read(r); !r.Bad {
			catalogKeeper{c.m}.hear(other)
			c.hearVectors(r.Rest)
		}
	case acknowledgeMessage:
		if sc, p := c.byID(r.Number()), capture.ReadPosition(r); sc != nil && !r.Bad {
			c.acknowledge(sc, &p)
		}
	case restartMessage:
		if sc, epoch := c.byID(r.Number()), capture.Epoch(r.Number()); sc != nil && !r.Bad && sc.outbox.Epoch == epoch {
			c.restart(sc, capture.Recovery)
		}
	case lossMessage:
		c.restartAll(capture.Recovery)
	default:
		r.Fail()
	}
}

func deliverBatches(c *frame) {
	s, r := captureStreams{c.m.Captures()}, wire.Reader{Rest: c.Args[2]}
	sc := s.byID(r.Number())
	var batches []capture.Batch
	for len(r.Rest) > 0 {
		batches = append(batches, capture.ReadBatch(&r))
	}
	if r.Bad {
		c.Error(errCaptureMessage)
		return
	}
	if sc != nil {
		s.deliver(sc, batches)
	}
	c.OK()
}
