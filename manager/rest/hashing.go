package rest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/state"
)

// This file accepts and returns a database's custom hashing policy, only for compatibility. In
// Redis Enterprise, its regular expressions select the part of a key that determines the shard, so
// that multi-key commands work without hash tags. Quorate runs such commands across shards, so the
// policy is stored but does not affect where keys are placed.

// standardHashing is Redis Enterprise's standard policy: the hash tag, or else the whole key.
var standardHashing = []string{`.*\{(?<tag>.*)\}.*`, `(?<tag>.*)`}

// hashingRule is an element of shard_key_regex.
type hashingRule struct {
	Regex string `json:"regex"`
}

// readHashing reads shard_key_regex. The expressions are never evaluated, and use PCRE's syntax, so
// only their size and their tag group are checked.
func readHashing(w *draft, text json.RawMessage) error {
	const maxRules, maxLength = 32, 256
	var rules []hashingRule
	if err := unmarshal(text, &rules); err != nil {
		return err
	}
	if len(rules) > maxRules {
		return fmt.Errorf("%d rules are given, but at most %d are allowed", len(rules), maxRules)
	}
	w.Hashing = nil
	for _, rule := range rules {
		if len(rule.Regex) > maxLength || !strings.Contains(rule.Regex, "<tag>") {
			return fmt.Errorf("%.80q must contain a group (?<tag>...), and be at most %d bytes long", rule.Regex, maxLength)
		}
		w.Hashing = append(w.Hashing, rule.Regex)
	}
	if slices.Equal(w.Hashing, standardHashing) {
		w.Hashing = nil
	}
	return nil
}

// hashing returns a database's custom policy, which is empty if it has the standard one.
func hashing(w *state.Wanted) []hashingRule {
	rules := []hashingRule{}
	for _, regex := range w.Hashing {
		rules = append(rules, hashingRule{regex})
	}
	return rules
}
