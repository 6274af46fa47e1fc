package machine

import (
	"testing"
)

// TestCountEntries checks that the last log indexes of all shards are summed.
func TestCountEntries(t *testing.T) {
	const info = "# Quorate\r\nnode_id:last=9\r\ngroup1:state=Follower,term=3,last=120,commit=119\r\ngroup2:state=Leader,serving=true,last=7,commit=7\r\n"
	if got := countEntries(info); got != 127 {
		t.Errorf("there are %d", got)
	}
}
