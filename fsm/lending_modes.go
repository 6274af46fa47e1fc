package fsm

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

// In a cross-shard transaction, participants lock their keys and transfer them to the coordinating
// shard. This file keeps a script from writing a key that is locked only for reading, and from
// reading a stand-in: the dummy that replaces a value which no command was expected to need.
//
// The client's node chooses the kind of lock, and whether a stand-in suffices, from the declared
// keys. But a script can use any transferred key. So each key has a mode, and an access that
// exceeds it is treated like one to a key that was not transferred: the operation requests the key
// and runs again. The modes are logged with the transaction (lending_steps.go):
//
//	#modes <digits>    one for each of the next transferred keys, before #run
//
// Each replica could instead derive the modes from the commands. But the log lacks reads and
// watched keys, and a mistake in that derivation would affect the locks and this check alike.

var modesCommand = &Command{Write: replyOK, Level: rules.KeyModes, Spec: command.Spec{Name: "#MODES", Arity: 2}}

// keyMode restricts the use of a transferred key. It is encoded as a digit from '0' to '3'.
type keyMode byte

const (
	readLocked keyMode = 1 << iota
	valueAbsent
)

func (k *NeededKey) mode() keyMode {
	return keyMode(bitIf(!k.Writes, byte(readLocked)) | bitIf(k.NoValue, byte(valueAbsent)))
}

// permits reports whether a command may see the value, and change it if writes is set.
func (mode keyMode) permits(writes bool) bool {
	return mode&valueAbsent == 0 && (!writes || mode&readLocked == 0)
}

// SetModes gives each transferred key the mode in which it was requested. Both lists have the same order.
func SetModes(keys []HeldKey, requested []NeededKey) {
	for i := range min(len(keys), len(requested)) {
		keys[i].mode = requested[i].mode()
	}
}

// modeDigits returns the modes of all keys in b.Loans, or nil if none is restricted.
func (b *Borrowed) modeDigits() (digits []byte) {
	restricts := func(lo Loan) bool { return slices.ContainsFunc(lo.Keys, func(k HeldKey) bool { return k.mode != 0 }) }
	if !slices.ContainsFunc(b.Loans, restricts) {
		return nil
	}
	for _, lo := range b.Loans {
		for i := range lo.Keys {
			digits = append(digits, '0'|byte(lo.Keys[i].mode))
		}
	}
	return digits
}

// takeModes is the inverse of modeDigits. It returns false if the digits do not fit the keys.
func (b *Borrowed) takeModes(digits []byte) bool {
	rest := digits
	for _, lo := range b.Loans {
		for i := range min(len(lo.Keys), len(rest)) {
			lo.Keys[i].mode, rest = keyMode(rest[0])&(readLocked|valueAbsent), rest[1:]
		}
	}
	return bytes.Equal(digits, b.modeDigits())
}

// forbids reports whether a key is transferred, but in a mode that does not permit the access. b may be
// nil.
func (b *runningTx) forbids(db int, key []byte, writes bool) bool {
	return b.has(db, key) && (!b.keys[watchedKey{db, string(key)}].mode.permits(writes) || b.sent(db, key) != sendsValue)
}
