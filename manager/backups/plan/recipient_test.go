package plan

import (
	"encoding/json"
	"strconv"
	"testing"
	"time"

	"filippo.io/age"
)

// TestRecipient checks that a malformed key cannot be set, and that a stored one blocks nothing.
func TestRecipient(t *testing.T) {
	//lint:ignore SA1019 Most users have keys of this type.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	key := identity.Recipient().String()
	for _, c := range []struct {
		stored, set string
		accepted    bool
	}{
		{"", key, true},
		{"", key[:len(key)-1], false},
		{key, key + "q", false},
		{"", "age1pq1x", false},
		{"age1x", "age1y", false},
		{"age1x", "age1x", true},
		{"age1x", "", true},
		{"age1x", key, true},
	} {
		fields := map[string]json.RawMessage{"backup_recipient": []byte(strconv.Quote(c.set)), "backup_history": []byte("3")}
		if _, problem := (&Settings{Recipient: c.stored}).Edit(fields, false, nil, time.Now()); (problem == nil) != c.accepted {
			t.Errorf("%+v: %v", c, problem)
		}
	}
}
