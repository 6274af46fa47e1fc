package state

import (
	"encoding/json"
	"maps"
)

// Other decodes a feature-specific object from s.Others into v. It returns false if the object is
// missing or cannot be decoded, as may happen if a later release wrote it.
func (s *State) Other(name string, v any) bool {
	text, there := s.Others[name]
	return there && json.Unmarshal(text, v) == nil
}

// SetOther stores a feature-specific object in a state that is being edited, or deletes it if v is
// nil. Managers that lack the feature preserve the object.
func (s *State) SetOther(name string, v any) error {
	others := maps.Clone(s.Others)
	if others == nil {
		others = map[string]json.RawMessage{}
	}
	delete(others, name)
	if v != nil {
		text, err := json.Marshal(v)
		if err != nil {
			return err
		}
		others[name] = text
	}
	s.Others = others
	return nil
}
