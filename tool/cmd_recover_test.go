package tool

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/node/offline"
	"github.com/quorate/quorate/slots"
)

func TestRecoveryWarnsOfCrossShardLoss(t *testing.T) {
	whole, stale := offline.RecoveredGroup{Group: 1, Voters: 3, Here: 2}, offline.RecoveredGroup{Group: 2, Voters: 3, Here: 1}
	for r, safe := range map[*offline.Recovery]bool{
		{Groups: []offline.RecoveredGroup{whole}}:                          true,
		{Groups: []offline.RecoveredGroup{whole, stale}}:                   false,
		{Groups: []offline.RecoveredGroup{whole}, Lost: []slots.Range{{}}}: false,
	} {
		var out strings.Builder
		printRecovery(&out, r)
		if got := out.String(); strings.Contains(got, "Shard 1: nothing is lost") != safe || strings.Contains(got, "cross-shard") == safe {
			t.Error(got)
		}
	}
}
