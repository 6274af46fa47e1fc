package conversation

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/test/wire"
)

// push is a message, a keyspace event, or the invalidation of one key.
type push struct {
	text    string // the whole content; pushes are equal if their texts are
	class   string // "message", "shard message", "event" or "invalidation"
	key     string // of an event or an invalidation
	event   string // the name of an event
	channel string // of a message
	payload string // of a message
}

const (
	classEvent        = "event"
	classInvalidation = "invalidation"

	// allKeys is the key of the invalidation that tells a client to drop its whole cache.
	allKeys = "(all keys)"

	invalidationChannel = "__redis__:invalidate"
)

// parsePush reports whether r is a push, and returns its contents. Confirmations of SUBSCRIBE and
// similar commands count as replies.
func parsePush(r wire.Reply, subscriber bool) ([]push, bool) {
	if len(r.Elems) < 2 || r.Kind != '>' && !subscriber {
		return nil, false
	}
	words, last := r.Strings(), r.Elems[len(r.Elems)-1]
	p := push{text: string(r.Kind) + strings.Join(words, " "), class: "message"}
	channel, payload := words[len(words)-2], words[len(words)-1]
	switch words[0] {
	case "invalidate":
		return invalidations(r.Kind, last), true
	case "smessage":
		p.class = "shard message"
	case "message", "pmessage":
	default:
		return nil, false
	}
	if key, ok := strings.CutPrefix(channel, "__keyspace@0__:"); ok {
		p.class, p.key, p.event = classEvent, key, payload
	} else if event, ok := strings.CutPrefix(channel, "__keyevent@0__:"); ok {
		p.class, p.key, p.event = classEvent, payload, event
	} else if channel == invalidationChannel {
		return invalidations(r.Kind, last), true
	} else {
		p.channel, p.payload = channel, payload
	}
	return []push{p}, true
}

// invalidations returns one push for each key. Valkey groups the keys by iterations of its event
// loop, so the grouping is not fixed.
func invalidations(kind byte, keys wire.Reply) []push {
	names := keys.Strings()
	if keys.Null {
		names = []string{allKeys}
	}
	pushes := make([]push, len(names))
	for i, key := range names {
		text := fmt.Sprintf("%cinvalidate %s", kind, key)
		pushes[i] = push{text: text, class: classInvalidation, key: key}
	}
	return pushes
}

func (p push) String() string { return p.text }

func (p push) invalidates() bool { return p.class == classInvalidation }

// label describes the push in the kind of a failure.
func (p push) label() string {
	switch p.event {
	case "new", "keymiss", "expired":
		return "event " + p.event
	}
	return p.class
}

// without returns the pushes of a that remain after removing one equal push for each push of b.
func without(a, b []push) (rest []push) {
	count := map[string]int{}
	for _, p := range b {
		count[p.text]++
	}
	for _, p := range a {
		if count[p.text]--; count[p.text] < 0 {
			rest = append(rest, p)
		}
	}
	return rest
}

// distinct returns the first occurrence of each push.
func distinct(pushes []push) (out []push) {
	seen := map[string]bool{}
	for _, p := range pushes {
		if !seen[p.text] {
			seen[p.text], out = true, append(out, p)
		}
	}
	return out
}

// excerpt formats the first few items.
func excerpt[T any](items []T) string {
	const shown = 8
	var texts []string
	for _, item := range items[:min(len(items), shown)] {
		texts = append(texts, fmt.Sprint(item))
	}
	if len(items) > shown {
		texts = append(texts, fmt.Sprintf("and %d more", len(items)-shown))
	}
	return "[" + strings.Join(texts, ", ") + "]"
}
