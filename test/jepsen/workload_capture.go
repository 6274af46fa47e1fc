package main

// In the workload capture, clients move money, append to lists and set expiring keys, under a
// capture that is never trimmed. Two clients follow it with XREAD, and one with a consumer group.
// Another calls CHANGES HEAD, and causes evictions. check_capture.go checks the history.

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

const (
	captureTags = 4
	// New lists are used after this many writes, because each entry contains its whole list.
	listGeneration = 200
	// New expiring keys are used after this many writes, so that the old ones can expire.
	expiringGeneration = 40
	// Evictions divide a run into this many parts. Each one refuses or delays writes for a while.
	evictionPeriods = 4
)

type captureWorkload struct{ versions unique }

func capturedWrites() Workload {
	w := new(captureWorkload)
	return Workload{
		First: func() [][]Step {
			return [][]Step{{streamStep("changes-create", "1gb")}, {streamStep("group")}}
		},
		Turn:        w.turn,
		Finish:      func(actors []*actor) error { return finishCapture(actors[0]) },
		Last:        readHead,
		Check:       checkCapture,
		Coverage:    captureCoverage,
		Favors:      []string{"capture-slots", "slots", "member", "kill", "lead"},
		NoUpgrade:   true,
		UsesCatalog: true,
	}
}

func (w *captureWorkload) turn(a *actor) {
	switch a.id {
	case readerClient:
		followChanges(a, 0)
	case slowClient:
		followChanges(a, 100*time.Millisecond)
	case groupClient:
		a.ack(a.do(streamStep("changes-deliver", a.readCount(), streamGroup)).Steps[0])
	case operatorClient:
		w.operate(a)
	default:
		a.do(w.write(a)...)
	}
}

// followChanges reads the stream until the run ends, and the last key of each reply at once.
func followChanges(a *actor, delay time.Duration) {
	for cursor := "0"; a.running(); a.sleep(delay) {
		read, _ := a.try(streamStep("changes-read", a.readCount(), cursor)) // an error has no entries
		if entries := read.changes(); len(entries) > 0 {
			last := entries[len(entries)-1]
			cursor = last.id
			a.do(readVersion(last.key))
		}
	}
}

// operate calls HEAD for a while, and then lowers maxmemory briefly to evict the expiring keys.
func (w *captureWorkload) operate(a *actor) {
	for began := time.Now(); a.running() && time.Since(began) < a.plan.Time/evictionPeriods; {
		a.do(streamStep("changes-head"))
		if a.do(w.write(a)...).outOfMemory() {
			a.do(maxmemory(0)) // a request with an unknown outcome has left the limit in place
		}
	}
	if a.running() {
		a.do(maxmemory(1))
		a.do(w.write(a)...)
		a.do(maxmemory(0))
	}
}

func maxmemory(bytes int) Step { return Step{Do: "maxmemory", Value: strconv.Itoa(bytes)} }

func (o Op) outOfMemory() bool { return strings.Contains(o.Error, "OOM") }

func (w *captureWorkload) write(a *actor) []Step {
	n, version := w.versions.next()
	tag := a.r.IntN(captureTags)
	key := func(name string, i int, generation int64) string {
		return fmt.Sprintf("%s{%d}%s%d-%d", capturedPrefix, tag, name, i%accounts, generation)
	}
	i := a.r.IntN(accounts)
	j := i + 1 + a.r.IntN(accounts-1)
	payer, payee, amount := key("account", i, 0), key("account", j, 0), strconv.Itoa(1+a.r.IntN(30))
	push := Step{Do: "append", Key: key("list", i%2, n/listGeneration), Value: version}
	otherList := key("list", 1-i%2, n/listGeneration)
	expiring := Step{Do: "swap-expiring", Key: key("expiring", 0, n/expiringGeneration), Value: version}
	choices := [][]Step{
		{{Do: "pay", Key: payer + " " + payee, Value: version + " " + amount}},
		{
			{Do: "credit", Key: payer, Value: "-" + amount}, {Do: "set-version", Key: payer, Value: version},
			{Do: "credit", Key: payee, Value: amount}, {Do: "set-version", Key: payee, Value: version},
		},
		{push},
		{push, {Do: "append", Key: otherList, Value: version}},
		{readVersion(otherList), readVersion(payer), push},
		{expiring},
		{{Do: "set", Key: fmt.Sprintf("{%d}uncaptured", tag), Value: version}, expiring, push},
	}
	return choices[a.r.IntN(len(choices))]
}

// finishCapture reads the whole stream again, records the data that it must result in, and lets
// the consumer group read what it has not acknowledged.
func finishCapture(a *actor) error {
	if err := eventually(func() error { return second(a.try(maxmemory(0))) }); err != nil {
		return err
	}
	var data Step
	cursor, state := "0", map[string]change{}
	err := eventually(func() (err error) { // keys may still be expiring
		if data, err = a.scan(); err != nil {
			return err
		}
		if cursor, err = applyToHead(a, cursor, state); err != nil {
			return err
		}
		return compareData(state, data)
	})
	if err != nil {
		return err
	}
	err = eventually(func() error { return errors.Join(drain(a, "changes-deliver"), drain(a, "changes-pending")) })
	if err == nil {
		data.Value = cursor
		a.record(data)
	}
	return err
}

// applyToHead adds the entries between cursor and CHANGES HEAD to state, and returns the last ID.
func applyToHead(a *actor, cursor string, state map[string]change) (string, error) {
	head, err := a.try(streamStep("changes-head"))
	for err == nil && idNumber(cursor) < idNumber(head.reply()) {
		var read Step
		from := cursor
		read, err = a.try(streamStep("changes-read", largestRead, from))
		for _, c := range read.changes() {
			state[c.key], cursor = c, c.id
		}
		if err == nil && idNumber(cursor) <= idNumber(from) {
			err = fmt.Errorf("C5: the stream ends at %s, before the head %s", from, head.reply())
		}
	}
	return cursor, err
}

// drain repeats a read of the consumer group until it reaches the end.
func drain(a *actor, do string) error {
	for began := time.Now(); time.Since(began) < finishTime; {
		read, err := a.try(streamStep(do, largestRead, streamGroup))
		if err != nil || len(read.changes()) == 0 {
			return err
		}
		a.ack(read)
	}
	return fmt.Errorf("%s still returns entries after %v", do, finishTime)
}
