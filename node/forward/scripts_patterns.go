package forward

import (
	"bytes"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
)

// A script that wants keys of other groups has run once for nothing. Most of them build these names the same way each time, from their arguments:
// KEYS[1] .. ':lock'. So a node remembers how, and sends the next call with those keys from the start. A wrong guess costs time and nothing else: the
// script says what it lacks, as it does without one.
//
// Nobody tells whether a key that was sent along was used. So now and then a call goes without, and a pattern that it doesn't ask for loses
// credit. The alternative, to have replies say what was used, would have changed entries and messages for the sake of a guess.

const (
	mostScripts  = 1024 // that have patterns; then all are forgotten
	mostPatterns = 16   // of a script
	mostSources  = 64   // arguments that are looked for in a name
	longestName  = 512

	trusted    = 3 // the credit from which a pattern is used. Being wanted brings 2, a call without guesses takes 1
	mostCredit = 5
	probeEvery = 32 // so many calls have one without guesses
)

// pattern is how a script builds the name of a key.
type pattern struct {
	pieces []piece
	credit int
}

// piece is a part of a name: an argument of the call, or text if arg is 0.
type piece struct {
	arg  int
	text string
}

// firstSource is the place of KEYS[1] among the words of EVAL and FCALL.
const firstSource = 3

// piecesOf explains a name by the arguments that are in it, the longest first.
func piecesOf(name []byte, args [][]byte) []piece {
	if len(name) == 0 {
		return nil
	}
	best := 0
	for i := firstSource; i < min(len(args), firstSource+mostSources); i++ {
		if len(args[i]) > 0 && (best == 0 || len(args[i]) > len(args[best])) && bytes.Contains(name, args[i]) {
			best = i
		}
	}
	if best == 0 {
		return []piece{{text: string(name)}}
	}
	before, behind, _ := bytes.Cut(name, args[best])
	return slices.Concat(piecesOf(before, args), []piece{{arg: best}}, piecesOf(behind, args))
}

// name returns the key that a call would use; nil if its arguments give none.
func (p *pattern) name(args [][]byte) (name []byte) {
	for _, one := range p.pieces {
		switch {
		case one.arg == 0:
			name = append(name, one.text...)
		case one.arg >= len(args) || len(name)+len(args[one.arg]) > longestName:
			return nil
		default:
			name = append(name, args[one.arg]...)
		}
	}
	return name
}

// habits are the patterns of one script.
type habits struct {
	patterns []pattern
	calls    int
}

// keyPatterns are the habits of all scripts that have wanted keys. The zero value is ready.
type keyPatterns struct {
	some    atomic.Bool // scripts that declare their keys take no lock
	mu      sync.Mutex
	scripts map[uint64]*habits
}

var (
	scriptSeed  = maphash.MakeSeed()
	scriptCalls = map[*fsm.Command]bool{
		fsm.CommandOf("EVAL"): true, fsm.CommandOf("EVAL_RO"): true, fsm.CommandOf("EVALSHA"): true, fsm.CommandOf("EVALSHA_RO"): true,
		fsm.CommandOf("FCALL"): true, fsm.CommandOf("FCALL_RO"): true,
	}
)

// scriptOf tells the script that a step calls from others, well enough for a guess.
func scriptOf(op *fsm.Op) (id uint64, is bool) {
	if !scriptCalls[op.Cmd] || len(op.Args) < firstSource {
		return 0, false
	}
	return maphash.Bytes(scriptSeed, op.Args[1]), true
}

// learn notes the keys that a step has wanted.
func (k *keyPatterns) learn(op *fsm.Op, wanted []fsm.NeededKey) {
	id, is := scriptOf(op)
	if !is {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	h := k.scripts[id]
	if h == nil {
		if k.scripts == nil || len(k.scripts) >= knob.KnownScripts.Of(mostScripts) {
			k.scripts = map[uint64]*habits{}
		}
		h = &habits{}
		k.scripts[id] = h
		k.some.Store(true)
	}
	for _, key := range wanted[:min(len(wanted), knob.KeyPatterns.Of(mostPatterns))] {
		if key.DB == op.DB && len(key.Key) <= longestName {
			h.confirm(piecesOf(key.Key, op.Args))
		}
	}
}

// confirm gives a pattern credit. A new one takes the place of the oldest that isn't used: names that come from the data are never seen again.
func (h *habits) confirm(pieces []piece) {
	if i := slices.IndexFunc(h.patterns, func(p pattern) bool { return slices.Equal(p.pieces, pieces) }); i >= 0 {
		h.patterns[i].credit = min(h.patterns[i].credit+2, mostCredit)
		return
	}
	if len(h.patterns) == knob.KeyPatterns.Of(mostPatterns) {
		i := slices.IndexFunc(h.patterns, func(p pattern) bool { return p.credit < trusted })
		if i < 0 {
			return
		}
		h.patterns = slices.Delete(h.patterns, i, i+1)
	}
	h.patterns = append(h.patterns, pattern{pieces: pieces, credit: 2})
}

// foresee gives a step the keys that its script will probably want, once.
func (k *keyPatterns) foresee(m *slots.Map, op *fsm.Op) {
	if !k.some.Load() || op.Also != nil {
		return
	}
	if id, is := scriptOf(op); is {
		dispatch.AddKeys(op, k.guess(m, id, op))
	}
}

// guess returns the keys that a call of a script is sent with.
func (k *keyPatterns) guess(m *slots.Map, id uint64, op *fsm.Op) (keys []fsm.NeededKey) {
	k.mu.Lock()
	defer k.mu.Unlock()
	h := k.scripts[id]
	if h == nil {
		return nil
	}
	if h.calls++; h.calls%knob.ProbeEvery.Of(probeEvery) != 0 {
		for i := range h.patterns {
			if p := &h.patterns[i]; p.credit >= trusted {
				if name := p.name(op.Args); name != nil {
					keys = append(keys, fsm.NeededKey{DB: op.DB, Key: name})
				}
			}
		}
	}
	if keys == nil {
		h.doubt(m, op)
	}
	return keys
}

// doubt takes credit from the patterns that a call without guesses will ask for if they are right: those whose keys its own group hasn't.
func (h *habits) doubt(m *slots.Map, op *fsm.Op) {
	home := slots.FirstGroup
	if Locate(op); op.Slot >= 0 {
		home = m.Slots[op.Slot]
	}
	for i := range h.patterns {
		p := &h.patterns[i]
		if name := p.name(op.Args); name == nil || m.Slots[hashslot.Of(name)] != home {
			p.credit--
		}
	}
	h.patterns = slices.DeleteFunc(h.patterns, func(p pattern) bool { return p.credit <= 0 })
}
