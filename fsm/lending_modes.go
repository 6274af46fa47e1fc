package fsm

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/rules"
)

// In a cross-shard transaction, participants lock their keys and transfer them to the coordinating
// shard. This file keeps a script from writing a key that is locked only for reading, and from
// reading a stand-in: the dummy that replaces a value which no command was expected to need.
//
// A participant may lock a key only for reading, and may send a stand-in for its value. The coordinator
// chooses that from the declared keys, but a script can use any transferred key. So each key has a
// mode, and an access that exceeds it counts as one to a missing key: the operation requests it again.
//
//	#modes <digits>    one for each of the next transferred keys, before #run
//
// Each replica could instead derive the modes from the commands. But the log lacks reads and watched
// keys, and the check would then repeat the prediction that it should guard.

var modesCommand = &Command{Write: replyOK, Level: rules.KeyModes, Spec: command.Spec{Name: "#MODES", Arity: 2}}

// keyMode restricts the use of a transferred key. Its digit has the same low bits.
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
	return mode&valueAbsent == 0 && (!writes || mode&readLocked == 0 || planted.On(planted.ReadLockWritten))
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
