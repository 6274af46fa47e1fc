package security

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

// This file keeps ACL rules readable for all nodes during a rolling upgrade. The server's feature
// level rises only when all nodes support it, and each command belongs to a level.
//
// Rules are stored as text in the control group, in log entries and in files. A release that does
// not know a command or category in that text denies the user everything. The text must therefore
// name nothing above the server's feature level.
//
// Checking only the input is not enough, because the normal form can name other commands: for
// "+@write -@dangerous", it lists every dangerous write. Omitting the later ones would grant them.
// A selector therefore remembers the rules that produced it, and is written as those if its normal
// form is too new. A change is refused only if both forms are.

// nameLevels holds the feature levels of the names in rules.
type nameLevels struct {
	byName  map[string]rules.Level // The names are like "get", "config|set" and "@json".
	current func() rules.Level
}

// FollowLevel restricts further changes of users to names that the current feature level has. of
// returns the level that introduced a command. A container or a category has the lowest level of
// its commands. FollowLevel is safe for concurrent use, and current must be too.
func (c *Commands) FollowLevel(of func(*command.Spec) rules.Level, current func() rules.Level) {
	byName := map[string]rules.Level{}
	for _, spec := range c.specs {
		if len(spec.Subs) > 0 {
			continue
		}
		names := []string{spec.FullName()}
		if parent := spec.Parent(); parent != nil {
			names = append(names, parent.FullName())
		}
		for _, category := range spec.Categories().Names() {
			names = append(names, "@"+category)
		}
		level := of(spec)
		for _, name := range names {
			if lowest, ok := byName[name]; !ok || level < lowest {
				byName[name] = level
			}
		}
	}
	c.levels.Store(&nameLevels{byName, current})
}

// level returns the feature level for which rules are written.
func (c *Commands) level() rules.Level {
	if l := c.levels.Load(); l != nil {
		return l.current()
	}
	return rules.Newest
}

// newestRule returns the command rule with the highest level above the current one, and that level.
// It returns zero values if there is none.
func (c *Commands) newestRule(words []string) (rule string, level rules.Level) {
	l, now := c.levels.Load(), c.level()
	if l == nil || now >= rules.Newest {
		return "", 0
	}
	for _, word := range words {
		name := strings.ToLower(word[1:])
		top, _, _ := strings.Cut(name, "|") // The rest may be an argument.
		if needed := max(l.byName[name], l.byName[top]); needed > max(level, now) {
			rule, level = word, needed
		}
	}
	return rule, level
}

// commandWords returns rules for the allowed commands, in a form that the current feature level can
// read if there is one.
func (s *selector) commandWords() []string {
	normal := s.normalWords()
	if _, needed := s.set.newestRule(normal); needed > 0 {
		if _, given := s.set.newestRule(s.given); given < needed {
			return append(normal[:1], latestPerName(s.given)...) // After +@all or -@all.
		}
	}
	return normal
}

// latestPerName returns a copy of command rules without those that a later rule for the same name
// overrides.
func latestPerName(words []string) (kept []string) {
	seen := map[string]bool{}
	for _, word := range slices.Backward(words) {
		if name := strings.ToLower(word[1:]); !seen[name] {
			seen[name], kept = true, append(kept, word)
		}
	}
	slices.Reverse(kept)
	return kept
}

// newestRule is like Commands.newestRule for the text of r.
func (r *Rules) newestRule() (rule string, level rules.Level) {
	var words []string
	for i := -1; i < len(r.others); i++ {
		words = append(words, r.selector(i).commandWords()...)
	}
	return r.set.newestRule(words)
}

// checkLevel returns an error if r needs a higher feature level than the server has. user is the
// user that gets r, or nil for a new one. If it needs that level already, it can still be changed,
// so that its access can be revoked.
func (r *Rules) checkLevel(user *User) error {
	now := r.set.level()
	if now >= rules.Newest {
		return nil
	}
	tolerated := now
	if user != nil {
		_, before := user.Rules().newestRule()
		tolerated = max(now, before)
	}
	if rule, needed := r.newestRule(); needed > tolerated {
		return &SetError{rule, &rules.NeededError{What: "this rule", Level: needed, Now: now}}
	}
	return nil
}

// levelText is the text of rules at one feature level.
type levelText struct {
	level rules.Level
	text  string
}

// cached returns the result of describe, which it calls once for each feature level.
func (r *Rules) cached(cache *atomic.Pointer[levelText], describe func() string) string {
	level, t := r.set.level(), cache.Load()
	if t == nil || t.level != level {
		t = &levelText{level, describe()}
		cache.Store(t)
	}
	return t.text
}
