package rdb

import (
	"fmt"
	"slices"
	"strings"
)

// This file builds the report of keys that an import, export or restore cannot transfer, for
// example because they have the type of a Redis module that Quorate lacks. It collects them, so
// that the operator learns of all affected types at once.

// Bounds of an Unmovable.
const (
	maxUnmovableTypes = 32 // Further types are counted together.
	maxUnmovableKeys  = 20 // For each type.
	maxUnmovableName  = 200
)

// Unmovable lists keys that cannot move between two servers. It counts all of them by type, and
// keeps a bounded number of names. The zero value is empty.
type Unmovable struct {
	Types []UnmovableType `json:"types,omitempty"` // In order of first appearance.
}

// UnmovableType is the part of an Unmovable for one type.
type UnmovableType struct {
	Type  string         `json:"type"`
	Count int64          `json:"count"`
	Keys  []UnmovableKey `json:"keys"` // The first ones.
}

// UnmovableKey identifies a key. A long name is truncated, and then ends in "...".
type UnmovableKey struct {
	DB   int    `json:"db"`
	Name string `json:"name"`
}

// Note adds the key of an UnsupportedKey record. It ignores other records.
func (u *Unmovable) Note(rec *Record) {
	if rec.Kind == UnsupportedKey {
		u.Add(rec.DB, rec.Key, string(rec.Name))
	}
}

// Add adds a key. It does not retain the slice.
func (u *Unmovable) Add(db int, key []byte, typeName string) {
	i := slices.IndexFunc(u.Types, func(t UnmovableType) bool { return t.Type == typeName })
	if i < 0 {
		if i = min(len(u.Types), maxUnmovableTypes); i == maxUnmovableTypes {
			typeName = "other types"
		}
		if i == len(u.Types) {
			u.Types = append(u.Types, UnmovableType{Type: typeName})
		}
	}
	t := &u.Types[i]
	if t.Count++; t.Count > maxUnmovableKeys {
		return
	}
	name := string(key[:min(len(key), maxUnmovableName)])
	if len(name) < len(key) {
		name += "..."
	}
	t.Keys = append(t.Keys, UnmovableKey{db, name})
}

// Count returns the number of keys that were added.
func (u *Unmovable) Count() (n int64) {
	for _, t := range u.Types {
		n += t.Count
	}
	return n
}

// String returns the list on one line, as in `array: 2 ("a", "b" in database 3); trietype0: 1 ("c")`.
func (u *Unmovable) String() string {
	var parts []string
	for _, t := range u.Types {
		var names []string
		for _, k := range t.Keys {
			name := fmt.Sprintf("%q", k.Name)
			if k.DB != 0 {
				name += fmt.Sprintf(" in database %d", k.DB)
			}
			names = append(names, name)
		}
		if more := t.Count - int64(len(names)); more > 0 {
			names = append(names, fmt.Sprintf("and %d more", more))
		}
		parts = append(parts, fmt.Sprintf("%s: %d (%s)", t.Type, t.Count, strings.Join(names, ", ")))
	}
	return strings.Join(parts, "; ")
}

// Err returns nil if the list is empty. Otherwise, it returns an error that contains the list and
// wraps errors.ErrUnsupported. The caller should add how to skip the keys.
func (u *Unmovable) Err() error {
	if len(u.Types) == 0 {
		return nil
	}
	return unsupportedError("unsupported data: " + u.String())
}
