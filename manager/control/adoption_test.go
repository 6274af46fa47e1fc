package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/control/controltest"
	"github.com/quorate/quorate/manager/state"
)

// TestPortsMoveOneByOne: clients of a cluster have time to learn where a member is at its new port before the next one goes there, however long it
// takes to begin again.
func TestPortsMoveOneByOne(t *testing.T) {
	const begins, port = 15 * time.Second, 12000
	synctest.Test(t, func(t *testing.T) {
		c, m := clustertest.New(t, 3), &controltest.Machines{}
		v := &server{c: c, removed: map[int]bool{}, drained: map[int]string{}}
		ended, first := map[int]time.Time{}, time.Now()
		m.Answer = func(d *state.Database, member *state.Member, command []any) (string, error) {
			v.mu.Lock()
			if ended[member.ID].IsZero() && slices.Contains(m.Did(), state.ServerName(d.ID, member)+": restart") {
				ended[member.ID] = time.Now()
			}
			at, up := port, time.Since(ended[member.ID].Add(begins))
			if ended[member.ID].IsZero() {
				at, up = 19999, time.Since(first.Add(-time.Hour))
			}
			v.mu.Unlock()
			switch line := fmt.Sprint(command...); {
			case up < 0:
				return "", errors.New("it begins")
			case line == "CONFIGGETport":
				return fmt.Sprintf("[port %d]", c.State().Machines[member.Machine].Port(at)), nil
			case line == "INFOserver":
				return fmt.Sprintf("uptime_in_seconds:%d\r\n", int(up.Seconds())), nil
			}
			return v.answer(d, member, command)
		}
		c.Set(t, func(s *state.State) {
			d := &state.Database{ID: 1, Status: state.Changing, Created: time.Now(), Adoption: &state.Adoption{},
				Wanted: state.Wanted{Name: "db", Port: port, Shards: 1, Replicated: true, Cluster: true}}
			s.Databases[1] = d
			for id := 1; id <= 3; id++ {
				member := s.AddMember(d, id)
				member.Joined, member.Port = true, 19999
			}
		})
		b := &Databases{Cluster: c, Machines: m, Users: limited{}, Log: hclog.NewNullLogger(), Recover: func(context.Context, *state.Database) (bool, error) { return false, nil }}
		lead(t, c, b.Task())
		time.Sleep(5 * time.Minute)
		if d := c.State().Databases[1]; d.Adoption != nil {
			t.Fatalf("it still takes the server's place: %s", d.Reason)
		}
		var all []time.Time
		for _, at := range ended {
			all = append(all, at)
		}
		slices.SortFunc(all, time.Time.Compare)
		for i := 1; i < len(all); i++ {
			if learn := all[i].Sub(all[i-1].Add(begins)); learn < discoveryDelay {
				t.Errorf("member %d ends %s after the one before it is back", i+1, learn)
			}
		}
		if len(all) != 3 {
			t.Errorf("%d members have begun again", len(all))
		}
	})
}
