package sim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/seeds"
)

// followAll has all nodes keep the cluster's settings, and returns what reads them.
func (c *cluster) followAll() (inForce func(i int, name string) string) {
	var mu sync.Mutex
	all := make([]map[string][]byte, len(c.members))
	for i := range c.members {
		c.nodeAt(i).Settings.FollowSettings(0, func(s *slots.Settings) map[string]string {
			mu.Lock()
			defer mu.Unlock()
			all[i] = s.Values
			return nil
		}, func(map[string][]byte) error { return nil })
	}
	return func(i int, name string) string {
		mu.Lock()
		defer mu.Unlock()
		return string(all[i][name])
	}
}

// TestSettingsSoon: a change of settings is in force on all nodes within milliseconds, where nothing else happens.
func TestSettingsSoon(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seed, nil)
		defer c.close()
		inForce := c.followAll()
		c.wait("all slots served", 2*time.Minute, c.served)
		time.Sleep(10 * time.Second)
		for revision := range uint64(500) {
			value, began := fmt.Sprint(revision), time.Now()
			err := c.nodeAt(int(revision%3)).Settings.SetSettings(t.Context(), slots.Settings{Revision: revision + 1, Values: map[string][]byte{"a": []byte(value)}})
			if took := time.Since(began); err != nil {
				t.Errorf("revision %d: %v", revision+1, err)
			} else if took > 30*time.Millisecond {
				flaky.Errorf(t, "revision %d took %s", revision+1, took)
			}
			for i := range c.members {
				if got := inForce(i, "a"); got != value {
					t.Errorf("node %d has %q when the answer to %s comes", i, got, value)
				}
			}
			time.Sleep(time.Duration(revision%7) * 100 * time.Millisecond)
		}
	})
}

// TestSettingsUnderFaults has each node count up a setting of its own while links fail. What was acknowledged stays, what was
// refused never comes, and all nodes agree in the end.
func TestSettingsUnderFaults(t *testing.T) {
	seed := *seedFlag
	if seed == 0 {
		seed = seeds.New(t)
	}
	t.Logf("seed %d (-sim.seed=%d)", seed, seed)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seed, nil)
		defer c.close()
		inForce := c.followAll()
		c.wait("all slots served", 2*time.Minute, c.served)
		for i := range c.members {
			c.wait("settings are shared", time.Minute, c.nodeAt(i).Settings.SharesSettings)
		}
		end := time.Now().Add(*timeFlag)
		possible := make([]map[string]bool, len(c.members)) // by writer: the last value acknowledged, and uncertain ones since
		var made [3]int
		var writers sync.WaitGroup
		for i := range c.members {
			writers.Go(func() {
				n, name := c.nodeAt(i), fmt.Sprint("counter", i)
				possible[i] = map[string]bool{"": true}
				for value := 0; time.Now().Before(end); value++ {
					ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
					text := fmt.Sprint(value)
					err := n.Settings.SetSettings(ctx, slots.Settings{Revision: n.Settings.SettingsRevision() + 1, Values: map[string][]byte{name: []byte(text)}})
					cancel()
					switch {
					case err == nil:
						possible[i] = map[string]bool{text: true}
						made[i]++
					case errors.Is(err, node.ErrSettingsUncertain):
						possible[i][text] = true
					case !errors.Is(err, slots.ErrSettingsChanged) && !errors.Is(err, node.ErrSettingsNotMade):
						t.Errorf("%s: %v", name, err)
					}
					time.Sleep(10 * time.Millisecond)
				}
			})
		}
		for time.Now().Before(end) {
			time.Sleep(time.Duration(100+c.rng.IntN(1000)) * time.Millisecond)
			a, b := c.members[c.rng.IntN(3)].name, c.members[c.rng.IntN(3)].name
			if a == b {
				c.net.Isolate(a)
			} else {
				c.net.Cut(a, b)
				c.net.Reset(a, b)
			}
			time.Sleep(time.Duration(100+c.rng.IntN(3000)) * time.Millisecond)
			c.net.Rejoin(a)
			c.net.Heal(a, b)
		}
		writers.Wait()
		c.wait("calm after the faults", time.Minute, c.served)
		c.wait("all nodes agree", time.Minute, func() bool {
			for i := range c.members {
				name := fmt.Sprint("counter", i)
				if inForce(0, name) != inForce(1, name) || inForce(0, name) != inForce(2, name) {
					return false
				}
			}
			return true
		})
		for i := range c.members {
			if got := inForce(0, fmt.Sprint("counter", i)); !possible[i][got] {
				t.Errorf("counter %d is %q, and can only be one of %v", i, got, possible[i])
			}
		}
		t.Log("changes made by each node:", made)
	})
}
