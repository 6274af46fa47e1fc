package backup

import (
	"testing"
	"time"
)

// A node closes its connections when it is demoted to a replica.
func TestFindPrimaryAfterLostConnection(t *testing.T) {
	f := newFakeServer(t)
	top, err := discover(t.Context(), Access{Addr: f.addr, Timeout: time.Minute}, nil)
	if err != nil {
		t.Fatal(err)
	}
	f.mu.Lock()
	f.lostInfos = 1
	f.mu.Unlock()
	if err := top.findPrimary(t.Context()); err != nil {
		t.Error(err)
	}
}
