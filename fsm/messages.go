package fsm

import (
	"bytes"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

// This file passes a shard's keyspace events and published messages from its state machine to the
// node, which delivers them to subscribers.
//
// Some commands may yet be discarded: a read that has to run again, a script that is first tried as
// a read, or a transaction that can be rolled back. Subscribers must not hear of those. Such a
// command has a holder (see frame.holder), which keeps its messages, and sends them only if the
// command counts.

// Messages receives the keyspace events and published messages of a machine, in the order in which
// they arise. Every replica reports those of the entries that it applies. The methods must not
// block, and the byte slices are valid only until they return.
type Messages interface {
	// Event reports a keyspace event.
	Event(from Source, class byte, event string, db int, key []byte)
	// Publish reports a message of PUBLISH, or of SPUBLISH if shard is set.
	Publish(from Source, shard bool, channel, payload []byte)
}

// Source identifies the log entry that caused a message. It is zero for a message that only this
// replica knows of, such as one caused by a read.
type Source struct {
	Index uint64
	Time  int64       // of the entry, Unix ms
	Level rules.Level // of the entry
	Own   bool        // this replica proposed the entry and answers its clients
}

// Answered reports whether this replica answers the client that caused the message.
func (s Source) Answered() bool { return s.Own || s.Index == 0 }

// outlet is where a machine sends messages at one moment. It does not refer to the machine, so
// messages that were held back can be sent after the machine's lock is released. If messages is
// set, it receives everything. Otherwise, the callbacks events and publish do.
type outlet struct {
	from     Source
	messages Messages
	events   func(class byte, event string, db int, key []byte)
	publish  func(shard bool, channel, payload []byte)
}

func outletOf(m *Machine) outlet {
	if m.silent {
		return outlet{messages: silence{}}
	}
	return outlet{m.source, m.messages, m.Events, m.Publish}
}

// listened reports whether anybody may want the machine's keyspace events.
func listened(m *Machine) bool {
	return (m.messages != nil || m.Events != nil) && (m.listening == nil || m.listening())
}

// event sends a keyspace event, or leaves it to a holder if that is not nil.
func (o outlet) event(holder *attempt, class byte, event string, db int, key []byte) {
	switch {
	case holder != nil:
		o, key := o, bytes.Clone(key) // copies, so that only this case allocates
		holder.keep(func() { o.event(nil, class, event, db, key) })
	case o.messages != nil:
		o.messages.Event(o.from, class, event, db, key)
	default:
		o.events(class, event, db, key)
	}
}

// message sends a published message, or leaves it to a holder if that is not nil. Messages gets it
// on every replica, but the publish callback only on the one that answers the client.
func (o outlet) message(holder *attempt, shard bool, channel, payload []byte) {
	switch {
	case o.messages == nil && (o.publish == nil || !o.from.Answered()):
	case holder != nil:
		o, channel, payload := o, bytes.Clone(channel), bytes.Clone(payload)
		holder.keep(func() { o.message(nil, shard, channel, payload) })
	case o.messages != nil:
		o.messages.Publish(o.from, shard, channel, payload)
	default:
		o.publish(shard, channel, payload)
	}
}

// publishCommand stands for PUBLISH and SPUBLISH in a transaction that writes. It changes nothing, so
// it counts as a read. From rules.LoggedMessages on, it is logged all the same, and runs on every
// replica, so that the next primary can send the message if this one fails first.
var publishCommand = &Command{Read: onRead(publishInTx), Level: rules.OrderedMessages, Forwardable: true, Spec: command.Spec{Name: "#PUBLISH", Arity: 4}}

// PublishStep returns the step of a transaction that publishes a message when it commits. It
// replies OK.
func PublishStep(shard bool, channel, payload []byte) Op {
	return Op{Cmd: publishCommand, Slot: -1, Args: [][]byte{[]byte(publishCommand.Name), {bitIf(shard, 1)}, channel, payload}}
}

// publishInTx implements #publish shard channel payload.
func publishInTx(c *frame) {
	o := outlet{c.m.source, c.m.messages, c.m.Events, c.m.Publish}
	if !o.from.Level.Has(rules.LoggedMessages) {
		o.from = Source{} // The other replicas do not see it.
	}
	o.message(c.holder(), string(c.Args[1]) == "\x01", c.Args[2], c.Args[3])
	c.OK()
}
