package transport

import (
	"bytes"
	"slices"
	"strconv"
	"sync"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// CLUSTERSCAN walks through the keys of a whole cluster. Its cursor is a fingerprint, a text with the hash tag of the slot that
// comes next, and the place in it, with "-" between them: clients send it to the node that serves the slot, as if it were a key. The
// fingerprint says whose places these are; 0 has the walk begin with the slot anew.
//
// Here a place is good for all replicas, as they have the same order, and the walk is that of SCAN.

// scanFingerprint begins the cursors whose place means something to this server.
const scanFingerprint = "quorate"

func clusterScanCommand() *Command {
	return &Command{Run: clusterScan, Spec: command.Spec{Name: "CLUSTERSCAN", Arity: -2, Flags: command.ReadOnly,
		ACL: command.Keyspace, Group: "cluster", Since: "9.1.0", Complexity: "O(N) where N is the number of elements returned.",
		Syntax:  "cursor [MATCH pattern] [COUNT count] [TYPE type] [SLOT slot]",
		Summary: "Iterates over the keys of the whole cluster.",
		Keys:    command.FirstArg(command.KeyNotKey),
		Tips:    []string{"nondeterministic_output", "request_policy:special", "response_policy:special"},
		Differs: "A cursor is valid on every replica of its slot, even after a failover."}}
}

// slotTags has the shortest text, and of these the first, that lies in each slot.
var slotTags = sync.OnceValue(func() *[hashslot.Count]string {
	const letters = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	var tags [hashslot.Count]string
	left := len(tags)
	last := []string{""}
	for left > 0 {
		var longer []string
		for _, head := range last {
			for i := range len(letters) {
				text := head + letters[i:i+1]
				longer = append(longer, text)
				if at := &tags[hashslot.Of([]byte(text))]; *at == "" {
					*at = text
					left--
				}
			}
		}
		last = longer
	}
	return &tags
})

// clusterCursor is where a walk stands.
type clusterCursor struct {
	slot  int
	place uint64
}

func (c clusterCursor) String() string {
	fingerprint := "0"
	if c.place != 0 {
		fingerprint = scanFingerprint
	}
	return fingerprint + "-{" + slotTags()[c.slot] + "}-" + strconv.FormatUint(c.place, 10)
}

func parseClusterCursor(arg []byte) (c clusterCursor, ok bool) {
	fingerprint, rest, _ := bytes.Cut(arg, []byte("-{"))
	tag, place, ok := bytes.Cut(rest, []byte("}-"))
	if !ok || len(fingerprint) == 0 || len(tag) == 0 {
		return c, false
	}
	n, err := strconv.ParseUint(string(place), 10, 64)
	if err != nil {
		return c, false
	}
	if string(fingerprint) == scanFingerprint && n < 1<<placeBits {
		c.place = n
	}
	c.slot = int(hashslot.Of(tag))
	return c, true
}

// clusterWalk is what the arguments of CLUSTERSCAN ask for.
type clusterWalk struct {
	clusterCursor
	begins bool     // the cursor is 0
	only   int      // SLOT; -1: any
	match  int      // slot of all keys that the pattern can match; -1: there are several
	scan   [][]byte // the same as SCAN, whose cursor is missing yet
}

// parseClusterWalk reads the arguments, or returns an error reply.
func parseClusterWalk(args [][]byte) (w clusterWalk, problem string) {
	var ok bool
	if w.begins = string(args[1]) == "0"; !w.begins {
		if w.clusterCursor, ok = parseClusterCursor(args[1]); !ok {
			return w, "ERR Invalid cursor"
		}
	}
	w.only, w.match, w.scan = -1, -1, [][]byte{[]byte("SCAN"), nil}
	for i := 2; i < len(args); i += 2 {
		if i+1 == len(args) {
			return w, errSyntax
		}
		if !equalFold(args[i], "SLOT") {
			if problem = w.scanOption(args[i], args[i+1]); problem != "" {
				return w, problem
			}
			continue
		}
		slot, ok := parseLength(args[i+1])
		switch {
		case w.only >= 0:
			return w, "ERR SLOT option can only be specified once"
		case !ok || slot < 0 || slot >= hashslot.Count:
			return w, "ERR Invalid or out of range slot"
		case !w.begins && int(slot) != w.slot:
			return w, "ERR Cursor slot mismatch with SLOT argument"
		}
		w.only = int(slot)
	}
	return w, ""
}

// scanOption takes an option that SCAN has, too, or returns an error reply: many steps of a walk run no SCAN that could judge it.
func (w *clusterWalk) scanOption(name, value []byte) (problem string) {
	switch {
	case equalFold(name, "MATCH"):
		w.match = patternSlot(value)
	case equalFold(name, "COUNT"):
		if n, err := strconv.ParseInt(string(value), 10, 64); err != nil {
			return errNotInteger
		} else if n < 1 {
			return errSyntax
		}
	case equalFold(name, "TYPE"):
		if !fsm.IsTypeName(string(value)) {
			return "ERR unknown type name '" + string(value[:min(len(value), 128)]) + "'"
		}
	default:
		return errSyntax
	}
	w.scan = append(w.scan, name, value)
	return ""
}

// patternSlot returns the slot of all keys that a pattern can match, or -1: they have the same hash tag, or it matches one key.
func patternSlot(pattern []byte) int {
	tag := -1 // where it begins
	for i, c := range pattern {
		switch {
		case bytes.IndexByte([]byte(`*?[\`), c) >= 0:
			return -1
		case c == '{' && tag < 0:
			tag = i + 1
		case c == '}' && tag >= 0 && i > tag:
			return int(hashslot.Of(pattern[tag:i]))
		case c == '}' && tag >= 0: // an empty one is none
			tag = len(pattern) + 1
		}
	}
	return int(hashslot.Of(pattern))
}

// jump returns the cursor that leads past slots which can't have what is asked for, if the walk isn't where it can be.
func (w *clusterWalk) jump() (cursor string, jumps bool) {
	at := func(slot int) string { return clusterCursor{slot: slot}.String() }
	switch {
	case w.match >= 0 && (w.only >= 0 && w.only != w.match || !w.begins && w.slot > w.match):
		return "0", true
	case w.match >= 0 && (w.begins || w.slot < w.match):
		return at(w.match), true
	case w.begins: // any node answers, and the cursor leads to the right one
		return at(max(w.only, 0)), true
	}
	return "", false
}

// clusterScan implements CLUSTERSCAN cursor [MATCH pattern] [COUNT count] [TYPE type] [SLOT slot].
func clusterScan(s *Session, args [][]byte) {
	if !s.srv.opts.Router.Cluster() {
		s.Error(errClusterOff)
		return
	}
	w, problem := parseClusterWalk(args)
	if problem != "" {
		s.Error(problem)
		return
	}
	if cursor, jumps := w.jump(); jumps {
		s.replyWalk(cursor, nil)
		return
	}
	w.only = max(w.only, w.match)
	if problem = s.clusterDown(w.slot, func() bool { return false }); problem != "" {
		s.Error(problem)
		return
	}
	g, stale, redirect := s.route(w.slot, true)
	if g == nil {
		s.Error(redirect)
		return
	}
	w.scan[1] = strconv.AppendUint(nil, uint64(w.slot)<<placeBits|w.place, 10)
	reply, ok := s.askPart(Part{Group: g, Led: !stale}, s.srv.opts.Table.Find([]byte("SCAN")), w.scan)
	if !ok {
		return
	}
	next, keys, ok := scanReply(reply)
	if !ok {
		s.Error("ERR unexpected reply from a shard")
		return
	}
	last := w.slot
	for w.only < 0 && last+1 < hashslot.Count && (next == 0 || last < int(next>>placeBits)) {
		if other, _, _ := s.route(last+1, true); other != g {
			break
		}
		last++
	}
	// The group may have visited slots behind those that it serves in a row: their turn comes later.
	keys = slices.DeleteFunc(keys, func(k []byte) bool { return int(hashslot.Of(k[resp.HeadLen(k):len(k)-2])) > last })
	cursor := "0"
	switch {
	case next != 0 && int(next>>placeBits) <= last:
		cursor = clusterCursor{int(next >> placeBits), next & (1<<placeBits - 1)}.String()
	case w.only < 0 && last+1 < hashslot.Count:
		cursor = clusterCursor{slot: last + 1}.String()
	}
	s.replyWalk(cursor, keys)
}

// replyWalk replies a cursor and keys, each in the protocol's form.
func (s *Session) replyWalk(cursor string, keys [][]byte) {
	s.Array(2)
	s.BulkString(cursor)
	s.Array(len(keys))
	for _, k := range keys {
		s.Raw(k)
	}
}

// scanReply takes the reply of a group's SCAN apart: the cursor, and the keys in the protocol's form.
func scanReply(reply []byte) (next uint64, keys [][]byte, ok bool) {
	reply = reply[resp.HeadLen(reply):] // *2 $<n> <cursor> *<keys> ...
	n := resp.Len(reply)
	next, err := strconv.ParseUint(string(reply[resp.HeadLen(reply):max(n-2, 0)]), 10, 64)
	if err != nil {
		return 0, nil, false
	}
	return next, items(reply[n:]), true
}
