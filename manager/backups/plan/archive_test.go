package plan

import (
	"testing"
	"time"

	"github.com/quorate/quorate/manager/state"
)

func TestArchiveAt(t *testing.T) {
	o, d := &Settings{Series: "s"}, &state.Database{}
	d.GoOnFrom(&state.Member{}, time.Unix(100, 0))
	d.GoOnFrom(&state.Member{}, time.Unix(200, 0))
	for at, want := range map[int64]string{99: "s-log", 100: "s-log-100", 199: "s-log-100", 200: "s-log-200", 999: o.Archive(d)} {
		if got := o.ArchiveAt(d, time.Unix(at, 0)); got != want {
			t.Errorf("at %d: got %s, want %s", at, got, want)
		}
	}
}
