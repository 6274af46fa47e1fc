package placement

import (
	"testing"

	"github.com/quorate/quorate/slots"
)

// TestWhichSharesBind merges the reports of followers, for a primary with a limit of 100.
func TestWhichSharesBind(t *testing.T) {
	m := &slots.Map{Settings: &slots.Settings{Revision: 5}}
	for name, c := range map[string]struct {
		reports []groupShare
		want    bool
	}{
		"other shards":             {[]groupShare{{Until: 6}}, true},
		"earlier release":          {[]groupShare{{}}, true},
		"earlier settings":         {[]groupShare{{Until: 5}}, false},
		"partly earlier settings":  {[]groupShare{{Until: 6}, {Until: 5}, {}}, false},
		"same shards and limit":    {[]groupShare{{Until: 6, Mirrored: 100}}, false},
		"same shards, lower limit": {[]groupShare{{Until: 6, Mirrored: 99}}, true},
		"partly the same shards":   {[]groupShare{{Until: 6}, {Until: 6, Mirrored: 100}}, true},
	} {
		all := map[uint32]groupShare{}
		for _, s := range c.reports {
			smallest(all, map[uint32]groupShare{1: s})
		}
		if got := all[1].binds(m, 100); got != c.want {
			t.Errorf("%s: binds is %v", name, got)
		}
	}
}
