package machine

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/servers"
)

// TestCountEntries checks that the last log indexes of all shards are summed.
func TestCountEntries(t *testing.T) {
	const info = "# Quorate\r\nnode_id:last=9\r\ngroup1:state=Follower,term=3,last=120,commit=119\r\ngroup2:state=Leader,serving=true,last=7,commit=7\r\n"
	if got := countEntries(info); got != 127 {
		t.Errorf("there are %d", got)
	}
}

// TestRecoveryClaimsNoUnknownLoss checks the event for a replica that may have had every write.
func TestRecoveryClaimsNoUnknownLoss(t *testing.T) {
	for _, r := range []*servers.Recovery{{}, {Keys: 1, Written: time.Now()}} {
		if text, _ := describeRecovery(r, 1); !strings.HasSuffix(text, "may have been lost") {
			t.Error(text)
		}
	}
}
