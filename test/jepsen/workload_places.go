package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
)

// The reply to RPUSH is a place. So lists are linearizable if each acknowledged value stands at its place in the end, behind all that were acknowledged before
// it was sent. That can be said of each operation by itself, so that those can be left out which a promotion has announced as lost. Clients also look at the
// ends of lists in their own region, which may be late, and never shows what the home didn't have.

// loss is a time in which acknowledged writes may have been lost. Times are those of the history.
type loss struct {
	From    int64 `json:"from"`     // all that were acknowledged before are there
	Took    int64 `json:"took"`     // and all that were sent afterwards,
	GivenUp []int `json:"given_up"` // but at these regions, until
	Until   int64 `json:"until"`
}

// note adds a loss that ends now to a history.
func (l loss) note(h *History) error {
	l.Until = h.Now()
	text, err := json.Marshal(l)
	h.Add(Op{Client: -1, Call: l.Until, Return: l.Until, Outcome: Failed, Steps: []Step{{Do: "loss", Value: string(text)}}})
	return err
}

func lossesOf(ops []Op) (losses []loss, err error) {
	for _, o := range ops {
		if s := o.Steps[0]; s.Do == "loss" {
			losses = append(losses, loss{})
			err = errors.Join(err, json.Unmarshal([]byte(s.Value), &losses[len(losses)-1]))
		}
	}
	return losses, err
}

func (l loss) covers(o Op) bool {
	return o.Return >= l.From && (o.Call <= l.Took || o.Call <= l.Until && slices.Contains(l.GivenUp, o.Region))
}

func places() Workload {
	var u unique
	return Workload{
		Next: func(r *rand.Rand) []Step {
			tag := r.IntN(3)
			push := func() Step {
				n, v := u.next()
				return Step{Do: "append", Key: fmt.Sprintf("{place%d}%d-%d", tag, r.IntN(2), n/4000), Value: v}
			}
			switch s := push(); r.IntN(4) {
			case 0:
				return []Step{{Do: "length", Key: s.Key}, {Do: "last", Key: s.Key}}
			case 1:
				return []Step{s, push()}
			default:
				return []Step{s}
			}
		},
		Last:  readAll("list"),
		Check: checkPlaces,
	}
}

// push is an RPUSH, with its operation.
type push struct {
	Step
	op Op
}

func checkPlaces(ops []Op) error {
	losses, err := lossesOf(ops)
	if err != nil {
		return err
	}
	var pushes []push
	final := map[string][]string{}
	for _, o := range ops {
		for _, s := range o.Steps {
			switch {
			case s.Do == "append":
				pushes = append(pushes, push{s, o})
			case s.Do == "list" && o.Outcome == OK:
				final[s.Key] = s.Got
			}
		}
	}
	at := map[string]int{}
	for key, values := range final {
		for i, v := range values {
			if at[v] != 0 {
				return fmt.Errorf("%s is twice in %s", v, key)
			}
			at[v] = i + 1
		}
	}
	judged := func(o Op) bool {
		_, read := final[o.Steps[0].Key]
		return read && o.Outcome == OK && !slices.ContainsFunc(losses, func(l loss) bool { return l.covers(o) })
	}
	for _, o := range ops {
		if s := o.Steps; s[0].Do == "length" && judged(o) && len(s[1].Got) > 0 && strconv.Itoa(at[s[1].Got[0]]) != s[0].Got[0] {
			return fmt.Errorf("%s was seen at place %s of %s, and is at %d: %+v", s[1].Got[0], s[0].Got[0], s[0].Key, at[s[1].Got[0]], o)
		}
	}
	return checkPushes(pushes, at, judged)
}

// checkPushes compares what clients were told with the places that values have in the end, from 1 on.
func checkPushes(pushes []push, at map[string]int, judged func(Op) bool) error {
	slices.SortFunc(pushes, func(a, b push) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(at[a.Value], at[b.Value])) })
	var latest push // that was sent last of those in front
	for _, p := range pushes {
		problem := ""
		switch place := at[p.Value]; {
		case p.op.Outcome == Failed && place != 0:
			problem = "was refused, and is there"
		case judged(p.op) && p.Got[0] != strconv.Itoa(place):
			problem = fmt.Sprint("was acknowledged at place ", p.Got[0], ", and is at ", place)
		case judged(p.op) && latest.Key == p.Key && p.op.Return < latest.op.Call:
			problem = "was acknowledged before " + latest.Value + " was sent, and stands behind it"
		}
		if problem != "" {
			return fmt.Errorf("%s of %s %s: %+v", p.Value, p.Key, problem, p.op)
		}
		if at[p.Value] != 0 && (latest.Key != p.Key || p.op.Call > latest.op.Call) {
			latest = p
		}
	}
	return nil
}
