package regions

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// servers answer all commands alike, and hang without a reply.
type servers struct {
	reply string
	asked []int
}

func (*servers) Reachable(*state.Database) []*state.Member { return []*state.Member{{}} }

func (f *servers) Command(ctx context.Context, _ *state.State, d *state.Database, _ *state.Member, _ ...[]any) ([]string, error) {
	if f.asked = append(f.asked, d.ID); f.reply == "" {
		<-ctx.Done()
		return nil, errors.New("no answer")
	}
	return []string{f.reply}, nil
}

// TestUnfinishedLeave: an active database whose servers have no regions has a problem that says what to do.
func TestUnfinishedLeave(t *testing.T) {
	d := &state.Database{ID: 1, Status: state.Active, Wanted: state.Wanted{Name: "db", Region: state.Region{Name: "eu"}}}
	w := &Watch{Servers: &servers{reply: "null"}}
	now := w.All(t.Context(), &state.State{Databases: map[int]*state.Database{1: d}})[1]
	if now == nil || !strings.Contains(now.Regions[0].Problem, "regions db leave") {
		t.Errorf("the status is %+v", now)
	}
}

// TestWatch: only regions are asked, once for many who want to know, and an answer that is missed changes nothing for a while.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		region := state.Wanted{Region: state.Region{Name: "eu"}}
		s := &state.State{Databases: map[int]*state.Database{1: {ID: 1, Status: state.Active}, 2: {ID: 2, Status: state.Active, Wanted: region}, 3: {ID: 3, Status: state.Pending, Wanted: region}}}
		f := &servers{}
		w := &Watch{Servers: f}
		for i, c := range []struct {
			after       time.Duration
			reply, want string
			asked       int
		}{
			{0, `{"role":"home"}`, "home", 1}, {freshFor / 2, `{"role":"copy"}`, "home", 1}, {freshFor, `{"role":"copy"}`, "copy", 2},
			{2 * freshFor, "", "copy", 3}, {keptFor, "", "", 4}, {2 * freshFor, `{"role":"home"}`, "home", 5}, {2 * freshFor, "null", "", 6},
		} {
			time.Sleep(c.after)
			f.reply = c.reply
			got := ""
			for _, now := range w.All(t.Context(), s) {
				got += now.Role
			}
			if got != c.want || len(f.asked) != c.asked {
				t.Errorf("step %d: %q after it has asked %v, want %q after %d questions", i, got, f.asked, c.want, c.asked)
			}
		}
	})
}
