package config

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

// A Sentinel persists its ID and the addresses of masters, replicas and other Sentinels in its
// configuration file. As with CONFIG REWRITE, existing lines are updated in place, obsolete ones
// are removed, and new ones are appended.

// sentinelEntry is a line that the rewritten file should have.
type sentinelEntry struct {
	key       string // The option and the master's name, which identify the line to replace.
	words     []string
	isDefault bool // An existing line is kept, but none is added.
}

// entries returns all lines, in Redis's order.
func (s *Sentinel) entries() (all []sentinelEntry) {
	add := func(usual bool, option string, values ...string) {
		all = append(all, sentinelEntry{option, append([]string{option}, values...), usual})
	}
	yesNo := map[bool]string{true: "yes", false: "no"}
	add(s.ID == "", "myid", s.ID)
	add(s.DenyScriptsReconfig, "deny-scripts-reconfig", yesNo[s.DenyScriptsReconfig])
	add(!s.ResolveHostnames, "resolve-hostnames", yesNo[s.ResolveHostnames])
	add(!s.AnnounceHostnames, "announce-hostnames", yesNo[s.AnnounceHostnames])
	for _, m := range s.Masters {
		all = append(all, m.entries()...)
	}
	add(false, "current-epoch", strconv.FormatUint(s.CurrentEpoch, 10))
	add(s.AnnounceIP == "", "announce-ip", s.AnnounceIP)
	add(s.AnnouncePort == 0, "announce-port", strconv.Itoa(s.AnnouncePort))
	add(s.User == "", "sentinel-user", s.User)
	add(s.Pass == "", "sentinel-pass", s.Pass)
	return all
}

func (m *SentinelMaster) entries() (all []sentinelEntry) {
	add := func(usual bool, option string, values ...string) {
		all = append(all, sentinelEntry{option + " " + m.Name, append([]string{option, m.Name}, values...), usual})
	}
	number := func(option string, n, usual int64) { add(n == usual, option, strconv.FormatInt(n, 10)) }
	add(false, "monitor", m.Host, strconv.Itoa(m.Port), strconv.Itoa(m.Quorum))
	number("down-after-milliseconds", m.DownAfter, DefaultDownAfter)
	number("failover-timeout", m.FailoverTimeout, DefaultFailoverTimeout)
	number("parallel-syncs", int64(m.ParallelSyncs), defaultParallelSyncs)
	for _, text := range [][2]string{{"notification-script", m.NotificationScript}, {"client-reconfig-script", m.ClientReconfigScript},
		{"auth-pass", m.AuthPass}, {"auth-user", m.AuthUser}} {
		if text[1] != "" {
			add(false, text[0], text[1])
		}
	}
	number("master-reboot-down-after-period", m.RebootDownAfter, 0)
	add(false, "config-epoch", strconv.FormatUint(m.ConfigEpoch, 10))
	add(false, "leader-epoch", strconv.FormatUint(m.LeaderEpoch, 10))
	for _, p := range m.Replicas {
		add(false, "known-replica", p.Host, strconv.Itoa(p.Port))
	}
	for _, p := range m.Sentinels {
		add(false, "known-sentinel", p.Host, strconv.Itoa(p.Port), p.ID)
	}
	for _, r := range m.Renamed {
		add(false, "rename-command", r[0], r[1])
	}
	return all
}

// keyOf returns a line's sentinelEntry.key and its words after "sentinel". The key is empty for
// other directives.
func keyOf(line string) (key string, words []string) {
	words, err := Split(trimLine(line))
	if err != nil || len(words) < 2 || !strings.EqualFold(words[0], "sentinel") {
		return "", nil
	}
	if len(words) == 2 { // The arguments are quoted as one word.
		if words, err = Split("sentinel " + words[1]); err != nil || len(words) < 2 {
			return "", nil
		}
	}
	words = words[1:]
	key = strings.ToLower(words[0])
	switch key {
	case "known-slave":
		key = "known-replica"
	case "primary-reboot-down-after-period": // The line keeps Valkey's name until its value changes.
		key = "master-reboot-down-after-period"
		words = append([]string{key}, words[1:]...)
	}
	for _, own := range sentinelGlobals {
		if key == own {
			return key, words
		}
	}
	if len(words) < 2 {
		return key, words
	}
	return key + " " + words[1], words
}

// rewriteSentinel returns content with its "sentinel" lines updated to match s.
func rewriteSentinel(content string, s *Sentinel) string {
	left := map[string][]sentinelEntry{}
	all := s.entries()
	for _, e := range all {
		left[e.key] = append(left[e.key], e)
	}
	doc := parseDocument(content)
	for i, line := range doc.lines {
		if line = trimLine(line); line == "" || line[0] == '#' {
			continue
		}
		key, words := keyOf(line)
		if key == "" {
			continue
		}
		waiting := left[key]
		if len(waiting) == 0 {
			doc.gone[i] = true
			continue
		}
		if !sameWords(words, waiting[0].words) {
			doc.lines[i] = waiting[0].line()
		}
		left[key] = waiting[1:]
	}
	var more []string
	for _, e := range all {
		if waiting := left[e.key]; len(waiting) > 0 && !e.isDefault && reflect.DeepEqual(waiting[0], e) {
			more = append(more, e.line())
			left[e.key] = waiting[1:]
		}
	}
	doc.add(more)
	return doc.String()
}

// sameWords reports whether two lines are equal, ignoring the case of the option's name.
func sameWords(a, b []string) bool {
	return len(a) == len(b) && strings.EqualFold(a[0], b[0]) && strings.Join(a[1:], "\x00") == strings.Join(b[1:], "\x00")
}

func (e *sentinelEntry) line() string {
	line := "sentinel"
	for _, w := range e.words {
		line += " " + quoteIfNeeded(w)
	}
	return line
}

// SetSentinel publishes s, and rewrites the whole file as CONFIG REWRITE does. After an error, s is
// still in effect, but may not have been saved.
func (c *Config) SetSentinel(s *Sentinel) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := c.Current().clone()
	next.Sentinel = s
	c.current.Store(next)
	return c.rewriteLocked()
}

// sentinelText is like rewriteText for the "sentinel" lines. It verifies that the result parses
// back to the same state.
func (c *Config) sentinelText(content string) (string, error) {
	s := c.Current().Sentinel
	if s == nil {
		return content, nil
	}
	text := rewriteSentinel(content, s)
	back, err := c.options.parse(text, c.defaults)
	if err != nil {
		return "", fmt.Errorf("cannot rewrite the \"sentinel\" lines (an included file may contain some of them): %w", err)
	}
	if !reflect.DeepEqual(back.Sentinel.entries(), s.entries()) {
		return "", errors.New("the \"sentinel\" lines can't be expressed in the file")
	}
	return text, nil
}
