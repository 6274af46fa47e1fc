package main

// In the workload mirror, three clients keep copies of the data (mirror.go) from a small capture.
// One is slow, and one uses a consumer group. Another client trims the stream, flushes the data,
// and drops and recreates the capture. check_mirror.go checks the history.

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

const (
	mirrorKeep       = "64kb"
	mirrorKeysPerTag = 6
	// The operator acts about this often, whatever the length of a run. Each reset ends the copies,
	// so more would leave few that live through a fault.
	disruptionsPerRun = 7
	readsPerAudit     = 20
)

type mirrorWorkload struct {
	versions unique
	readers  map[int]*mirrorReader // by client
}

func mirrors() Workload {
	w := &mirrorWorkload{readers: map[int]*mirrorReader{readerClient: {}, groupClient: {}, slowClient: {}}}
	return Workload{
		First:       func() [][]Step { return [][]Step{{streamStep("changes-create", mirrorKeep)}} },
		Turn:        w.turn,
		Finish:      w.finish,
		Last:        readHead,
		Annotate:    faultRecords,
		Check:       func(ops []Op) error { return second(checkMirrors(ops)) },
		Coverage:    mirrorCoverage,
		Favors:      []string{"recover", "recover-shard", "capture-slots", "slots", "kill", "lead"},
		NoUpgrade:   true,
		UsesCatalog: true,
		AllowsLoss:  true,
	}
}

func (w *mirrorWorkload) turn(a *actor) {
	switch r := w.readers[a.id]; {
	case r != nil:
		_ = r.advance(a, a.oneIn(readsPerAudit)) // the next turn retries
		if a.id == slowClient && a.oneIn(readsPerAudit) {
			a.sleep(a.upTo(a.plan.Time / 8))
		}
	case a.id == operatorClient:
		disruptCapture(a)
	default:
		a.do(w.write(a)...)
	}
}

// write prefers the first keys of a tag, so that an error in the others remains for longer.
func (w *mirrorWorkload) write(a *actor) []Step {
	_, version := w.versions.next()
	tag, i := a.r.IntN(captureTags), a.r.IntN(1+a.r.IntN(mirrorKeysPerTag-1))
	key, next := fmt.Sprintf("%s{%d}%d", capturedPrefix, tag, i), fmt.Sprintf("%s{%d}%d", capturedPrefix, tag, i+1)
	choices := [][]Step{
		{{Do: "set", Key: key, Value: version}},
		{{Do: "unlink", Key: key}},
		{{Do: "set", Key: key, Value: version}, {Do: "unlink", Key: next}},
		{{Do: "set-both", Key: key + " " + next, Value: version}},
		{{Do: "script-both", Key: key + " " + next, Value: version}},
	}
	return choices[a.r.IntN(len(choices))]
}

// disruptCapture causes each kind of reset once, in a random order.
func disruptCapture(a *actor) {
	steps := []Step{streamStep("changes-trim", a.r.IntN(3)), {Do: "flush"}, streamStep("changes-drop")}
	for _, i := range a.r.Perm(len(steps)) {
		if a.sleep(a.upTo(2 * a.plan.Time / disruptionsPerRun)); !a.running() {
			return
		}
		a.do(steps[i])
		a.sleep(a.upTo(100 * time.Millisecond))
		// A late DROP or a recovery can also remove the capture, so this follows every step.
		for created := false; !created && a.running(); {
			created = a.do(streamStep("changes-create", mirrorKeep)).Outcome == OK
		}
	}
}

// finish audits each copy as the faults have left it. That may rebuild it, so the copy must then
// follow more writes and equal the idle data without another rebuild.
func (w *mirrorWorkload) finish(actors []*actor) error {
	writer := actors[0]
	writer.record(Step{Do: "finish"})
	auditAll := func() (err error) {
		for _, a := range actors {
			if r := w.readers[a.id]; r != nil && err == nil {
				err = r.audit(a)
			}
		}
		return err
	}
	return eventually(func() error {
		if err := cmp.Or(second(writer.try(streamStep("changes-create", mirrorKeep))), auditAll()); err != nil {
			return err
		}
		before := w.rebuilds()
		for range captureTags * mirrorKeysPerTag {
			writer.do(w.write(writer)...)
		}
		for range 2 { // the second audit begins at the head, and so demands equality
			if err := auditAll(); err != nil {
				return err
			}
		}
		if w.rebuilds() > before {
			return errors.New("C7: copies are still being reset after the faults have ended")
		}
		return nil
	})
}

func (w *mirrorWorkload) rebuilds() (n int) {
	for _, r := range w.readers {
		n += r.rebuilds
	}
	return n
}

// mirrorReader is a client that maintains a mirror.
type mirrorReader struct {
	mirror
	rebuilds int
	groups   unique
	group    string // a consumer group that is known to be at the cursor, or ""
}

// advance performs the next step of a build or an audit. If neither is in progress, it begins an
// audit or reads the stream.
func (r *mirrorReader) advance(a *actor, audit bool) error {
	var o Op
	switch {
	case r.start == nil, r.unmatched != nil && r.target == nil:
		o = a.do(streamStep("changes-head"))
	case r.keys == nil, audit && r.unmatched == nil:
		data, err := a.scan()
		if err != nil {
			return err
		}
		o = a.record(data)
	case a.id == groupClient:
		o = r.readGroup(a)
	default:
		o = a.do(streamStep("changes-read", a.readCount(), r.cursor))
	}
	if o.Outcome != OK {
		return fmt.Errorf("%s: %s", o.summary(), o.Error)
	}
	// The check of the history finds the same violation, and reports it.
	if interruption, violation := r.observe(&o); interruption != nil || violation != nil {
		r.mirror, r.group = mirror{}, ""
		r.rebuilds++
	}
	return nil
}

// readGroup reads from the consumer group, or creates one. A read with an unknown outcome may
// move its group at any later time, so that group is abandoned.
func (r *mirrorReader) readGroup(a *actor) Op {
	if r.group == "" {
		_, name := r.groups.next()
		o := a.do(streamStep("changes-group", name, r.cursor))
		if o.Outcome == OK {
			r.group = name
		}
		return o
	}
	o := a.do(streamStep("changes-deliver", a.readCount(), r.group))
	if o.Outcome == Unknown {
		r.group = ""
	}
	a.ack(o.Steps[0])
	return o
}

// audit advances until another audit has passed.
func (r *mirrorReader) audit(a *actor) error {
	for began, before := time.Now(), r.audited; r.audited == nil || r.audited == before; {
		if time.Since(began) > finishTime {
			return fmt.Errorf("C6: the copy of client %d is at %q, and does not reach the head", a.id, r.cursor)
		}
		if err := r.advance(a, true); err != nil {
			return err
		}
	}
	return nil
}

// faultRecords returns a record "fault" for each fault, or "recovery" if it may lose writes.
func faultRecords(_ *Plan, faults []span) (records []Op) {
	for _, f := range faults {
		s := Step{Do: "fault", Value: f.name}
		if isRecovery(f.name) {
			s.Do = "recovery"
		}
		records = append(records, Op{Client: -1, Call: f.from, Return: cmp.Or(f.to, forever), Outcome: Failed, Steps: []Step{s}})
	}
	return records
}
