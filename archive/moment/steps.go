package moment

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
)

// Step is an internal operation in a log entry that involves other shards: part of a cross-shard
// transaction, a slot migration or a command on all keys. [Links] derives dependencies from steps.
// Their formats are in fsm/lending_steps.go, fsm/sealed.go and fsm/internal.go.
type Step struct {
	Index  uint64
	Word   string // the operation's name, such as "#seal"
	ID     string // identifies the transaction, lock on all keys or SWAPDB
	Group  uint32 // #loan, #paid: the participant
	Number uint64 // #loan, #back: the key lock's number; #own: the seal that it lifts
	Epoch  uint64 // #own: the epoch of the slot map
	Whole  bool   // #own: Slots replaces the shard's slots instead of adding to them
	Slots  *fsm.SlotSet
}

// Steps returns the cross-shard operations in an entry, if any.
func Steps(r archive.Record) (all []Step, err error) {
	if len(r.Data) == 0 {
		return nil, nil
	}
	_, body, err := fsm.ParseHeader(r.Data)
	if err != nil || !bytes.HasPrefix(body, []byte("#")) && !bytes.Contains(body, []byte("\r\n#")) {
		return nil, err
	}
	tx := "" // ID from the last #borrow, to which the following #loan lines belong
	err = fsm.Steps(body, func(args [][]byte) {
		if len(args) < 2 || args[0][0] != '#' {
			return
		}
		s := Step{Index: r.Index, Word: string(args[0]), ID: string(args[1])}
		switch {
		case s.Word == "#borrow":
			tx = s.ID
		case s.Word == "#loan" && len(args) == 3:
			s.Group, s.Number, s.ID = uint32(number(args[1])), number(args[2]), tx
		case s.Word == "#back" && len(args) > 2:
			s.Number = number(args[2])
		case s.Word == "#paid" && len(args) == 3:
			s.Group = uint32(number(args[2]))
		case s.Word == "#held", s.Word == "#swapdb":
		case s.Word == "#seal":
			s.Slots = slotsOf(args[1:])
		case s.Word == "#own" && len(args) > 2:
			how := string(args[2])
			s.Epoch, s.Slots, s.Whole = number(args[1]), slotsOf(args[3:]), how[0] == '='
			s.Number = number(args[2][1:])
			if last := len(all) - 1; !s.Whole && last >= 0 && all[last].Word == s.Word && all[last].Epoch == s.Epoch {
				all[last].Slots.Join(s.Slots) // This line continues the previous one.
				return
			}
		default:
			return
		}
		all = append(all, s)
	})
	return all, err
}

// number parses a decimal number, and returns 0 if text is not one.
func number(text []byte) uint64 {
	n, _ := strconv.ParseUint(string(text), 10, 64)
	return n
}

func slotsOf(ranges [][]byte) *fsm.SlotSet {
	set := &fsm.SlotSet{}
	for _, r := range ranges {
		from, to, _ := strings.Cut(string(r), "-")
		first, err1 := strconv.ParseUint(from, 10, 14)
		last, err2 := strconv.ParseUint(to, 10, 14)
		if err1 == nil && err2 == nil && first <= last {
			set.Add(uint16(first), uint16(last))
		}
	}
	return set
}
