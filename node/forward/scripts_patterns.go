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

// This file predicts the undeclared keys of scripts. A script that uses such a key in another shard
// is rolled back, requests the key, and runs again with it. Most scripts derive the names from
// their arguments in a fixed way, such as KEYS[1] .. ':lock', so the node learns these patterns and
// sends later calls with the keys. A wrong guess only costs time, because the script still requests
// what it lacks.
//
// Replies do not show whether a predicted key was used, and adding that would change log and
// message formats. Instead, an occasional call is sent without predictions, and patterns whose keys
// it does not request lose credit.

const (
	maxScripts  = 1024 // Scripts with patterns. Beyond this, all are forgotten.
	maxPatterns = 16   // Per script.
	maxSources  = 64   // Arguments that are searched for in a key name.
	longestName = 512

	// trusted is the credit from which a pattern is used. A request for its key adds 2, and a call
	// without predictions subtracts 1.
	trusted    = 3
	maxCredit  = 5
	probeEvery = 32 // One in this many calls is sent without predictions.
)

// pattern is how a script builds the name of a key.
type pattern struct {
	pieces []piece
	credit int
}

// piece is a part of a key name: the argument with index arg, or the literal text if arg is 0.
type piece struct {
	arg  int
	text string
}

// firstSource is the index of KEYS[1] in the arguments of EVAL and FCALL.
const firstSource = 3

// piecesOf splits a key name into arguments and literal text, matching the longest argument first.
func piecesOf(name []byte, args [][]byte) []piece {
	if len(name) == 0 {
		return nil
	}
	best := 0
	for i := firstSource; i < min(len(args), firstSource+maxSources); i++ {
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

// name builds the key name for a call. It returns nil if an argument is missing or too long.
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

// scriptPatterns holds the patterns of one script.
type scriptPatterns struct {
	patterns []pattern
	calls    int
}

// keyPatterns holds the patterns of all scripts that have requested keys. The zero value is ready
// to use.
type keyPatterns struct {
	some    atomic.Bool // Avoids taking mu until some script has requested keys.
	mu      sync.Mutex
	scripts map[uint64]*scriptPatterns
}

var (
	scriptSeed  = maphash.MakeSeed()
	scriptCalls = map[*fsm.Command]bool{
		fsm.CommandOf("EVAL"): true, fsm.CommandOf("EVAL_RO"): true, fsm.CommandOf("EVALSHA"): true, fsm.CommandOf("EVALSHA_RO"): true,
		fsm.CommandOf("FCALL"): true, fsm.CommandOf("FCALL_RO"): true,
	}
)

// scriptOf hashes the script, digest or function name that op calls. A collision only causes wrong
// guesses.
func scriptOf(op *fsm.Op) (id uint64, is bool) {
	if !scriptCalls[op.Cmd] || len(op.Args) < firstSource {
		return 0, false
	}
	return maphash.Bytes(scriptSeed, op.Args[1]), true
}

// learn records the undeclared keys that op has requested.
func (k *keyPatterns) learn(op *fsm.Op, wanted []fsm.NeededKey) {
	id, is := scriptOf(op)
	if !is {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	h := k.scripts[id]
	if h == nil {
		if k.scripts == nil || len(k.scripts) >= knob.KnownScripts.Of(maxScripts) {
			k.scripts = map[uint64]*scriptPatterns{}
		}
		h = &scriptPatterns{}
		k.scripts[id] = h
		k.some.Store(true)
	}
	for _, key := range wanted[:min(len(wanted), knob.KeyPatterns.Of(maxPatterns))] {
		if key.DB == op.DB && len(key.Key) <= longestName {
			h.confirm(piecesOf(key.Key, op.Args))
		}
	}
}

// confirm adds credit to a pattern. If the list is full, a new pattern evicts the oldest untrusted
// one, because names that are derived from stored data rarely recur.
func (h *scriptPatterns) confirm(pieces []piece) {
	if i := slices.IndexFunc(h.patterns, func(p pattern) bool { return slices.Equal(p.pieces, pieces) }); i >= 0 {
		h.patterns[i].credit = min(h.patterns[i].credit+2, maxCredit)
		return
	}
	if len(h.patterns) == knob.KeyPatterns.Of(maxPatterns) {
		i := slices.IndexFunc(h.patterns, func(p pattern) bool { return p.credit < trusted })
		if i < 0 {
			return
		}
		h.patterns = slices.Delete(h.patterns, i, i+1)
	}
	h.patterns = append(h.patterns, pattern{pieces: pieces, credit: 2})
}

// predict adds the keys that op's script will probably need, unless op already has additional keys.
func (k *keyPatterns) predict(m *slots.Map, op *fsm.Op) {
	if !k.some.Load() || op.Also != nil {
		return
	}
	if id, is := scriptOf(op); is {
		dispatch.AddKeys(op, k.guess(m, id, op))
	}
}

// guess returns the predicted keys for one call of a script.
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
		h.decay(m, op)
	}
	return keys
}

// decay reduces the credit of the patterns that a call without predictions tests. It spares those
// whose key is in the call's own shard, because the script never has to request such a key.
func (h *scriptPatterns) decay(m *slots.Map, op *fsm.Op) {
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
