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

// CLUSTERSCAN iterates over the keys of a whole cluster. Its cursor has the form
// "fingerprint-{tag}-position". The hash tag selects the next slot, so clients route the cursor
// like a key. The fingerprint identifies the implementation that defined the position within the
// slot. An unknown one, such as 0, restarts the scan of that slot.
//
// Each call runs at most one SCAN on one shard. A position is valid on all replicas, because they
// iterate in the same order.

// scanFingerprint marks cursors whose position this server can interpret.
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

// slotTags returns a hash tag for each slot: the first of the shortest alphanumeric strings that
// hash to it.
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

// clusterCursor is a decoded CLUSTERSCAN cursor.
type clusterCursor struct {
	slot     int
	position uint64
}

func (c clusterCursor) String() string {
	fingerprint := "0"
	if c.position != 0 {
		fingerprint = scanFingerprint
	}
	return fingerprint + "-{" + slotTags()[c.slot] + "}-" + strconv.FormatUint(c.position, 10)
}

func parseClusterCursor(arg []byte) (c clusterCursor, ok bool) {
	fingerprint, rest, _ := bytes.Cut(arg, []byte("-{"))
	tag, position, ok := bytes.Cut(rest, []byte("}-"))
	if !ok || len(fingerprint) == 0 || len(tag) == 0 {
		return c, false
	}
	n, err := strconv.ParseUint(string(position), 10, 64)
	if err != nil {
		return c, false
	}
	if string(fingerprint) == scanFingerprint && n < 1<<placeBits {
		c.position = n
	}
	c.slot = int(hashslot.Of(tag))
	return c, true
}

// clusterWalk holds the parsed arguments of CLUSTERSCAN.
type clusterWalk struct {
	clusterCursor
	begins bool     // the cursor is 0
	only   int      // SLOT; -1: any
	match  int      // slot of all keys that the pattern can match; -1: there are several
	scan   [][]byte // the equivalent SCAN command; its cursor is filled in later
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

// scanOption records an option of SCAN, or returns an error reply. Options are validated here
// because many calls only advance the cursor and never run SCAN.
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

// patternSlot returns the only slot in which a pattern can match keys, or -1. There is such a slot
// if the pattern has no wildcard, or a complete hash tag before the first one.
func patternSlot(pattern []byte) int {
	tag := -1 // start of the hash tag
	for i, c := range pattern {
		switch {
		case bytes.IndexByte([]byte(`*?[\`), c) >= 0:
			return -1
		case c == '{' && tag < 0:
			tag = i + 1
		case c == '}' && tag >= 0 && i > tag:
			return int(hashslot.Of(pattern[tag:i]))
		case c == '}' && tag >= 0: // an empty tag means that the whole key is hashed
			tag = len(pattern) + 1
		}
	}
	return int(hashslot.Of(pattern))
}

// jump reports whether the call can be answered without scanning: the scan is just starting, or its
// slot cannot have matching keys. If so, it returns the cursor of the first slot that can, or "0".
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
	// A shard's SCAN cursor has the position in its low placeBits bits, and the slot above them.
	w.scan[1] = strconv.AppendUint(nil, uint64(w.slot)<<placeBits|w.position, 10)
	reply, ok := s.askPart(Part{Group: g, Led: !stale}, s.srv.opts.Table.Find([]byte("SCAN")), w.scan)
	if !ok {
		return
	}
	next, keys, ok := scanReply(reply)
	if !ok {
		s.Error("ERR unexpected reply from a shard")
		return
	}
	// Find the last slot that this call covers. The following slots count as far as SCAN has
	// reached them and they belong to the same shard.
	last := w.slot
	for w.only < 0 && last+1 < hashslot.Count && (next == 0 || last < int(next>>placeBits)) {
		if other, _, _ := s.route(last+1, true); other != g {
			break
		}
		last++
	}
	// SCAN may have gone past the shard's contiguous slot range. Later calls return those keys.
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

// replyWalk writes the reply of CLUSTERSCAN. The keys are already RESP-encoded.
func (s *Session) replyWalk(cursor string, keys [][]byte) {
	s.Array(2)
	s.BulkString(cursor)
	s.Array(len(keys))
	for _, k := range keys {
		s.Raw(k)
	}
}

// scanReply splits a shard's SCAN reply into the cursor and the RESP-encoded keys.
func scanReply(reply []byte) (next uint64, keys [][]byte, ok bool) {
	reply = reply[resp.HeadLen(reply):] // *2 $<n> <cursor> *<keys> ...
	n := resp.Len(reply)
	next, err := strconv.ParseUint(string(reply[resp.HeadLen(reply):max(n-2, 0)]), 10, 64)
	if err != nil {
		return 0, nil, false
	}
	return next, items(reply[n:]), true
}
