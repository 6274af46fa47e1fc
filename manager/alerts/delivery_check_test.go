package alerts

import (
	"net/http/httptest"
	"testing"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// TestTestWithoutUser: a machine's owner is no user, so the test mail goes to a subscriber.
func TestTestWithoutUser(t *testing.T) {
	c := reached(t)
	c.Set(t, func(s *state.State) {
		if err := s.SetOther(senderField, &Sender{Host: "127.0.0.1", Port: 1}); err != nil {
			t.Fatal(err)
		}
	})
	got, err := test(&route.Request{Request: httptest.NewRequest("POST", "/", nil), Who: &access.Principal{How: access.Machine}, State: c.State()})
	if err != nil {
		t.Fatal(err)
	}
	if steps := got.(map[string]any)["steps"].([]Step); len(steps) != 1 || steps[0].Step != "connect" || steps[0].OK {
		t.Errorf("steps %+v, want a failed connection", steps)
	}
}
