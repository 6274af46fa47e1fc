package data

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/route"
)

// This file serves the key browser of the web console's Data tab. It lists a database's keys page
// by page, or samples them at random, with their types, TTLs and sizes. SCAN and RANDOMKEY ignore
// the key patterns of an ACL, so keys that the caller may not read are filtered out here.

// Limits of one request, which keep its cost independent of the size of the database.
const (
	scanStep   = 500 // the COUNT of SCAN, and the number of matches at which a request ends
	scanTime   = 250 * time.Millisecond
	sampleSize = 500
)

// keyInfo describes a key. A field is null or empty if the caller may not run the command for it.
type keyInfo struct {
	Key   string `json:"key"` // escaped
	Type  string `json:"type"`
	TTL   *int64 `json:"ttl_ms"` // -1 if the key does not expire
	Bytes *int64 `json:"bytes"`
}

// keyList is the result of a scan or a sample.
type keyList struct {
	Keys []keyInfo `json:"keys"`
	// Hidden counts the keys that the caller may not access, or whose names are too long to return.
	Hidden int    `json:"hidden"`
	Cursor string `json:"cursor,omitempty"` // of a scan; "0" when it is complete
	Total  *int64 `json:"total,omitempty"`  // of a sample: the number of keys that it was drawn from
}

// scan answers POST /v1/bdbs/{uid}/data/keys.
func (a *api) scan(r *route.Request) (any, error) {
	var in struct {
		target
		Cursor  string `json:"cursor"`
		Pattern string `json:"pattern"`
		Type    string `json:"type"`
	}
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	out := &keyList{Keys: []keyInfo{}, Cursor: cmp.Or(in.Cursor, "0")}
	options := []string{"MATCH", unescapePattern(cmp.Or(in.Pattern, "*")), "COUNT", strconv.Itoa(scanStep)}
	if in.Type != "" {
		options = append(options, "TYPE", in.Type)
	}
	return out, a.connected(r, in.target, func(c *client) error {
		name := "SCAN"
		if c.database.Wanted.Cluster {
			name = "CLUSTERSCAN"
		}
		for began := time.Now(); ; {
			step, err := c.do(append([]string{name, out.Cursor}, options...)...)
			if step.kind == typeError {
				return refusal(name, step)
			}
			if err == nil {
				err = c.describe(step.item(1).items, out)
			}
			out.Cursor = step.item(0).text
			if err != nil || out.Cursor == "0" || len(out.Keys) >= scanStep || time.Since(began) > scanTime || c.budget < replyBudget/2 {
				return err
			}
		}
	})
}

var patternEscape = regexp.MustCompile(`\\(x[0-9a-fA-F]{2}|.)`)

// unescapePattern lets a glob pattern contain bytes in the form in which keys are displayed.
func unescapePattern(pattern string) string {
	return patternEscape.ReplaceAllStringFunc(pattern, func(sequence string) string {
		if raw, err := strconv.Unquote(`"` + sequence + `"`); err == nil && strings.Contains("xnrt", sequence[1:2]) {
			return `\` + raw
		}
		return sequence
	})
}

// sample answers POST /v1/bdbs/{uid}/data/sample with keys that are drawn with replacement. The first
// keys of a scan would not do: they come from a few slots, and so miss keys that share a hash tag.
func (a *api) sample(r *route.Request) (any, error) {
	var in target
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	out := &keyList{Keys: []keyInfo{}}
	return out, a.connected(r, in, func(c *client) error {
		commands := append([][]string{{"DBSIZE"}}, slices.Repeat([][]string{{"RANDOMKEY"}}, sampleSize)...)
		replies, err := c.readAll(commands)
		if err != nil {
			return err
		}
		for i, one := range replies {
			if one.kind == typeError {
				return refusal(commands[i][0], one)
			}
		}
		out.Total = replies[0].integer()
		return c.describe(replies[1:], out)
	})
}

// describe adds keys to a list with their type, TTL and size. It skips those that no longer exist.
func (c *client) describe(keys []reply, out *keyList) error {
	var commands [][]string
	for _, key := range keys {
		if key.omitted > 0 || key.kind == typeString && !c.readable().allows(key.text) {
			out.Hidden++
		} else if key.kind == typeString {
			commands = append(commands, []string{"TYPE", key.text}, []string{"PTTL", key.text}, []string{"MEMORY", "USAGE", key.text})
		}
	}
	replies, err := c.readAll(commands)
	if err != nil {
		return err
	}
	for i := 0; i < len(replies); i += 3 {
		info := keyInfo{Key: escape(commands[i][1]), TTL: replies[i+1].integer(), Bytes: replies[i+2].integer()}
		switch kind := replies[i]; {
		case kind.fails("NOPERM") && strings.Contains(kind.text, "key"):
			out.Hidden++
		case kind.fails("NOPERM"):
			out.Keys = append(out.Keys, info)
		case kind.kind == typeError:
			return refusal("TYPE", kind)
		case kind.text != "none":
			info.Type = kind.text
			out.Keys = append(out.Keys, info)
		}
	}
	return nil
}
