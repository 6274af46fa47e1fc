package fsm

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/script"
)

// Scripting holds the scripts that clients have loaded, and runs them.
type Scripting struct {
	m *Machine

	scripts    scriptCache
	lastMicros int64 // The latest time given to a script; see script_time.go.

	hosts  scriptHosts // Reused between runs.
	dryRun *dryRun     // Set if the machine exists only to discover the keys of a script.
}

// scriptCache holds the scripts that EVAL and SCRIPT LOAD have brought. It is
// replicated: EVALSHA finds the same on every replica and after a change of
// leader. Only writes change it.
type scriptCache struct {
	byName       map[string]*script.Script
	byBody       map[string]*script.Script // the same: EVAL needn't name them first
	order        []*script.Script          // as they came
	bytes        int
	compileBytes int64 // the most that one of them needs
}

// maxScripts bounds the text of all scripts: they are in memory, and in every
// snapshot in one piece. Redis has no such bound.
const maxScripts = 256 << 20

// find returns a script by its SHA1 in any case, or nil.
func (s *scriptCache) find(sha []byte) *script.Script {
	if len(sha) != 40 {
		return nil
	}
	return s.byName[strings.ToLower(string(sha))]
}

// room reports whether a script can be added.
func (s *scriptCache) room(cached *script.Script) bool { return s.bytes+len(cached.Body) <= maxScripts }

// add keeps a script if there is room.
func (s *scriptCache) add(cached *script.Script) bool {
	if s.byName[cached.SHA] != nil {
		return true
	}
	if !s.room(cached) {
		return false
	}
	if s.byName == nil {
		s.byName, s.byBody = map[string]*script.Script{}, map[string]*script.Script{}
	}
	s.byName[cached.SHA], s.byBody[cached.Body] = cached, cached
	s.order = append(s.order, cached)
	s.bytes, s.compileBytes = s.bytes+len(cached.Body), max(s.compileBytes, cached.CompileBytes)
	return true
}

// format returns all scripts as text: length, space and body of each.
func (s *scriptCache) format() string {
	var b strings.Builder
	for _, cached := range s.order {
		b.WriteString(strconv.Itoa(len(cached.Body)))
		b.WriteByte(' ')
		b.WriteString(cached.Body)
	}
	return b.String()
}

// parse reads what format wrote.
func (s *scriptCache) parse(text string) error {
	for text != "" {
		size, rest, _ := strings.Cut(text, " ")
		n, err := strconv.Atoi(size)
		if err != nil || n < 0 || n > len(rest) {
			return fmt.Errorf("%w: field %s is damaged", ErrSnapshot, auxScripts)
		}
		cached, err := script.New(rest[:n])
		if err != nil || !s.add(cached) {
			return fmt.Errorf("%w: a script in field %s: %w", ErrSnapshot, auxScripts, err)
		}
		text = rest[n:]
	}
	return nil
}

// Scripts returns the number of cached scripts and the bytes of their text.
func (sc *Scripting) Scripts() (count, bytes int) { return len(sc.scripts.order), sc.scripts.bytes }
