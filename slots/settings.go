package slots

import (
	"errors"
	"maps"
	"slices"

	"github.com/quorate/quorate/rules"
)

// Settings is a revision of the cluster-wide directives, which are those that CONFIG SET has ever
// changed. Each node takes all other directives from its own configuration.
type Settings struct {
	Revision uint64            `json:"revision"`
	Values   map[string][]byte `json:"values"` // by name, as CONFIG GET prints them; may be binary

	// Secrets holds encrypted values. Each is encrypted several times, for nodes with different
	// keys. The control group never sees the plaintext.
	Secrets map[string][][]byte `json:"secrets,omitempty"`

	// Users is set only in a change. It is the next revision of the ACL users, if requirepass
	// alters them.
	Users *Users `json:"users,omitempty"`

	// Changes lists the IDs of the latest changes, oldest first. In a change, it holds that
	// change's own ID. A proposer that has lost the response can thus check whether its change was
	// applied.
	Changes []string `json:"changes,omitempty"`

	// GroupMemory is set in a rollback that makes maxmemory a per-shard limit again.
	GroupMemory bool `json:"group-memory,omitempty"`
}

// maxMemory is the directive whose meaning depends on when it was set: see Map.GroupMemory.
const maxMemory = "maxmemory"

// rememberedChanges limits the length of Settings.Changes.
const rememberedChanges = 16

// ErrSettingsChanged is returned for a change that is based on an outdated revision.
var ErrSettingsChanged = errors.New("the settings were changed meanwhile")

// settings merges the next revision into the current settings.
func (m *Map) settings(s *Settings) (*Map, error) {
	all := &Settings{Values: map[string][]byte{}, Secrets: map[string][][]byte{}}
	if m.Settings != nil {
		all.Revision, all.Changes = m.Settings.Revision, m.Settings.Changes
		maps.Copy(all.Values, m.Settings.Values)
		maps.Copy(all.Secrets, m.Settings.Secrets)
	}
	if s.Revision != all.Revision+1 {
		return nil, ErrSettingsChanged
	}
	all.Revision = s.Revision
	maps.Copy(all.Values, s.Values)
	maps.Copy(all.Secrets, s.Secrets)
	all.Changes = slices.Concat(all.Changes, s.Changes)
	all.Changes = all.Changes[max(0, len(all.Changes)-rememberedChanges):]
	next := m.Clone()
	next.Settings = all
	if _, named := s.Values[maxMemory]; named {
		next.GroupMemory = s.GroupMemory && m.Level.Has(rules.NodeMemory)
	}
	if s.Users == nil {
		return next, nil
	}
	if s.Users.Revision != m.Users.Revision+1 {
		return nil, ErrUsersChanged
	}
	next.Users = *s.Users
	return next, nil
}

// Made reports whether the change with the given ID is among the latest ones that were applied.
func (s *Settings) Made(change string) bool { return s != nil && slices.Contains(s.Changes, change) }
