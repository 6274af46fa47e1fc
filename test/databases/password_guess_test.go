package databases

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/events"
)

// TestPasswordRemovalLocksOut checks that the holder of a token cannot find the user's password by
// trying to remove guesses.
func TestPasswordRemovalLocksOut(t *testing.T) {
	const lockoutThreshold = 5
	p := &people{world: begin(t, 1)}
	_, _, out := p.do(0, user, password, "POST", "/v1/users/authorize", map[string]int{"ttl": 600})
	token := fmt.Sprint(out["access_token"])
	remove := func(guess string, status int, code string) {
		t.Helper()
		p.refused("", token, "DELETE", "/v1/users/password", map[string]string{"old_password": guess}, status, code)
	}
	p.boss("POST", "/v1/users/password", map[string]string{"old_password": password, "new_password": "the-second-one"})
	p.boss("DELETE", "/v1/users/password", map[string]string{"old_password": "the-second-one"})
	remove(password, http.StatusNotAcceptable, "cannot_delete_last_password")

	// A known address has its own counter.
	p.until("the manager knows the user's address", func() error {
		var log any
		err := p.api.ask(p.ctx, p.machines[0].address, "GET", "/v1/logs", nil, &log)
		if err == nil && !strings.Contains(fmt.Sprint(log), events.UserOrigin) {
			return errors.New("no such event")
		}
		return err
	})
	for i := range lockoutThreshold {
		remove(fmt.Sprint("guess-", i), http.StatusNotFound, "password_not_found")
	}
	remove(password, http.StatusNotFound, "password_not_found")
}
