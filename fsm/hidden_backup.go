package fsm

import (
	"bytes"
	"math"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/internal/lease"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file backs up and restores the server's own metadata, which is stored as keys in a hidden
// database. ONCE keeps a command's reply there, so that a retry does not run it again. Leases keep
// the last fencing token that each slot has issued.
//
// A backup has two kinds of hidden keys. The replies of ONCE must agree with the data, or a retry would
// run twice or never. The last fencing tokens keep new tokens from falling.

// isReply reports whether a hidden key is a reply of ONCE. Each hidden key contains the ID of its
// owner, which is either a feature of the server or, for a reply, the hash of a user name. Replies
// are therefore recognized by excluding the IDs of the features.
func isReply(name []byte) bool {
	switch keyspace.OwnerOf(name) {
	case 0, converge.Owner, catalogOwner, positionOwner, lease.MarkOwner, lease.TokenOwner:
		return false
	}
	return true
}

func isToken(name []byte) bool { return keyspace.OwnerOf(name) == lease.TokenOwner }

// encodeHidden adds a hidden key to a backup if it belongs there. If the snapshot has saved a large
// value before a write, k has it as a frozen view, which must be released (thawed) in either case.
func (s *Snapshot) encodeHidden(e *rdb.Encoder, k *keyspace.Entry) {
	name, frozen := []byte(k.Key()), k.Frozen()
	if isReply(name) || isToken(name) {
		// While a cross-shard transaction has locked a key, its expiry is suspended: the time is in
		// s.lent instead of the keyspace.
		h := staging.Hidden{Key: name, ExpireAt: max(k.ExpireAt(), s.lent[watchedKey{keyspace.Aside, k.Key()}])}
		if frozen != nil {
			h.Value = frozen.Str()
		} else {
			h.Value = k.Str(nil)
		}
		h.Write(e)
	}
	if frozen != nil {
		whileFreezing(frozen.Thaw)
	}
}

// restore adds a value from a backup. An existing reply or a higher token stays.
func (h hiddenKeys) restore(v staging.Hidden) {
	m, slot := h.m, hashslot.Of(v.Key)
	switch {
	case !m.serves(int(slot)):
	case isToken(v.Key):
		// Tokens are derived from the time. Using up one for the millisecond after the backup's
		// token makes all later ones higher than that.
		if token, _ := keyspace.ParseInt(v.Value); token > m.Leases().lastToken(slot) && token < math.MaxInt64/2 {
			m.Leases().takeToken(slot, token/tokensPerMillisecond+1)
		}
	case isReply(v.Key) && v.ExpireAt > m.now && h.get(v.Key) == nil:
		storeHidden(m, slot, v.Key, bytes.Clone(v.Value), v.ExpireAt)
	}
}

// deleteReplies forgets all replies of ONCE. An atomic restore calls it when it deletes the old
// data, because the effects of those commands are deleted too. The fencing tokens stay.
func (h hiddenKeys) deleteReplies() {
	for slot := range uint16(hashslot.Count) {
		var names [][]byte
		for dict, i := h.m.ks.DB(keyspace.Aside).Slot(slot), 0; i < dict.Len(); i++ {
			if name := []byte(dict.At(i).Key()); isReply(name) {
				names = append(names, name)
			}
		}
		for _, name := range names {
			h.m.ks.Delete(keyspace.Aside, slot, name)
		}
	}
	h.m.ks.Settle()
}

// hiddenCommand names no keys. It declares ChangesAll, so that it waits for the key locks of all
// cross-shard transactions.
var hiddenCommand = &Command{Write: onWrite(mergeHidden), Level: rules.StagedRestore, Binary: true, Reach: ChangesAll,
	Spec: command.Spec{Name: "#HIDDEN", Arity: 2}}

// MergeHidden returns the operation that adds encoded staging.Hidden values of one shard. It is for
// a non-atomic restore, which writes the data with ordinary commands. Those cannot reach hidden
// keys.
func MergeHidden(values []byte) Op {
	return Op{Cmd: hiddenCommand, Args: [][]byte{[]byte("#hidden"), values}, Slot: -1}
}

func mergeHidden(c *frame) {
	// A shard that follows another server, or is in a secondary region, takes no writes of its own.
	if c.m.standing() != NoRefusal {
		c.Error(c.m.Staging().refusal())
		return
	}
	for r := (wire.Reader{Rest: c.Args[1]}); len(r.Rest) > 0; {
		switch v := staging.ReadHidden(&r); {
		case r.Bad:
			c.Error(call.ErrSyntax)
			return
		case !c.m.serves(int(hashslot.Of(v.Key))):
			c.Error(Strayed)
			return
		default:
			hiddenKeys{c.m}.restore(v)
		}
	}
	c.OK()
}
