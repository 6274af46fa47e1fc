package fsm

import "github.com/quorate/quorate/slots/hashslot"

// How many clients received a script's message is known only to the node that delivers it, and a
// script could store that number. So the reply is 0 on every replica.

// publish implements PUBLISH and SPUBLISH in a script.
func (h *scriptHost) publish(shard bool, channel, payload []byte) {
	h.reply.Int(0)
	outletOf(h.read.m).message(h.read.holder(), shard, channel, payload)
}

// publishShard is SPUBLISH in a script: the channel's slot must be the group's.
func publishShard(h *scriptHost, args [][]byte) {
	if h.read.m.slotted && !h.read.m.serves(int(hashslot.Of(args[1]))) {
		h.reply.Error("ERR " + errScriptNonLocal)
		return
	}
	h.publish(true, args[1], args[2])
}
