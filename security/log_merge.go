package security

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// When several nodes appear as one server, each keeps its own ACL log. The node that receives ACL
// LOG fetches the others' logs and merges them. With a replicated log, every wrong password would
// cost a message to all nodes.
//
// The encoding uses ages instead of timestamps, because clocks may differ, and byte slices for
// fields that may not be valid UTF-8.

// sentEntry is the JSON form of an Entry, for other nodes and for operators.
type sentEntry struct {
	ID       int64  `json:"id"`
	Count    int64  `json:"count"`
	Reason   string `json:"reason"`
	Context  string `json:"context"`
	Object   []byte `json:"object"`
	Username []byte `json:"username"`
	Client   []byte `json:"client"`
	Age      int64  `json:"age"`     // of the last event, in milliseconds
	Created  int64  `json:"created"` // of the first event, likewise
}

// Encode serializes entries for Decode.
func Encode(entries []Entry) []byte {
	now, all := time.Now(), make([]sentEntry, len(entries))
	for i, e := range entries {
		all[i] = sentEntry{e.ID, e.Count, e.Reason.String(), e.Context, []byte(e.Object), []byte(e.Username), []byte(e.Client), now.Sub(e.At).Milliseconds(), now.Sub(e.Created).Milliseconds()}
	}
	b, _ := json.Marshal(all) // cannot fail for these types
	return b
}

// Decode reads what Encode has written.
func Decode(b []byte) ([]Entry, error) {
	var all []sentEntry
	if err := json.Unmarshal(b, &all); err != nil {
		return nil, fmt.Errorf("read entries of another server's log: %w", err)
	}
	now, entries := time.Now(), make([]Entry, 0, len(all))
	for _, e := range all {
		reason := Reason(0)
		for reason < numReasons && reason.String() != e.Reason {
			reason++
		}
		if reason < numReasons { // skip reasons that only a later release knows
			entries = append(entries, Entry{e.ID, e.Count, reason, e.Context, string(e.Object), string(e.Username), string(e.Client), now.Add(-time.Duration(e.Age) * time.Millisecond), now.Add(-time.Duration(e.Created) * time.Millisecond)})
		}
	}
	return entries, nil
}

// Merge returns up to most entries of several logs, newest first. It combines similar entries as a
// single log would.
func Merge(most int, logs ...[]Entry) []Entry {
	all := slices.Concat(logs...)
	slices.SortStableFunc(all, func(a, b Entry) int { return a.At.Compare(b.At) })
	var merged []Entry // the newest last
	for _, e := range all {
		for i := len(merged) - 1; i >= max(0, len(merged)-recent); i-- {
			old := merged[i]
			if !old.same(&e) || e.Created.Sub(old.At) > sameEvent {
				continue
			}
			if e.Count += old.Count; old.Created.Before(e.Created) {
				e.ID, e.Created = old.ID, old.Created
			}
			merged = slices.Delete(merged, i, i+1)
			break
		}
		merged = append(merged, e)
	}
	slices.Reverse(merged)
	return merged[:min(len(merged), most)]
}
