package fsm

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
)

func TestLateSamplesAreLimitedAtLevel7(t *testing.T) {
	p := newPair(t, Options{})
	p.level = rules.TimeSeries
	p.doWords("TS.ADD s 9 0 DUPLICATE_POLICY SUM")
	for range 2 {
		if n := strings.Count(p.doWords("TS.MADD"+strings.Repeat(" s 1 1", 10_002)), "send this sample again"); n != 2 {
			t.Errorf("%d samples were refused, want 2", n)
		}
	}
	if got := p.doWords("TS.RANGE s 1 1"); !strings.Contains(got, "20000") {
		t.Errorf("got %q, want the sum 20000", got)
	}
}
