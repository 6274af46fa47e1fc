package fsm

import (
	"fmt"
	"io"

	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/internal/wire"
)

// An atomic restore first collects a backup's data in a temporary file on each replica (the
// "spool"), and then replaces the shard's keys with it (staging.go). This file saves its progress
// in Raft snapshots, so that a replica which starts from one can continue the restore.
//
// A snapshot has the state of restores in one auxiliary field, if there has been any. Further fields hold
// the part of the spool that is not loaded yet.

const auxStaging, auxSpool = "quorate-staging", "quorate-spool"

// numbers lists the signed fields in their encoded order.
func (s *stagingState) numbers() []*int64 {
	return []*int64{
		&s.checked, &s.loaded, &s.memory, &s.largest, &s.volatile,
		&s.counts.Keys, &s.counts.Expired, &s.counts.Rejected,
	}
}

// share returns a copy for a snapshot, which must release its spool.
func (s *stagingState) share() stagingState {
	shared := *s
	shared.spool = s.spool.Share()
	return shared
}

// writeTo adds the fields to a snapshot: auxStaging, and then the spool in chunks of auxSpool. It
// adds nothing if no restore is in progress (id) and none was ever committed (switched).
func (s *stagingState) writeTo(w io.Writer) error {
	if s.id == 0 && s.switched == 0 {
		return nil
	}
	b := wire.AppendBytes(wire.AppendNumbers(nil, s.id, s.switched), string(s.phase))
	for _, n := range s.numbers() {
		b = wire.AppendNumbers(b, uint64(*n))
	}
	e := rdb.Encoder{Uncompressed: true}
	e.Aux(auxStaging, string(wire.AppendNumbers(b, s.slots[:]...)))
	for at := s.loaded; ; at += staging.MaxWrite {
		if _, err := w.Write(e.Bytes()); err != nil || at >= s.spool.Size() {
			return err
		}
		data, err := s.spool.Read(at, min(staging.MaxWrite, s.spool.Size()-at))
		if err != nil {
			return err
		}
		e.Reset()
		e.Aux(auxSpool, string(data))
	}
}

// restore reads an auxiliary field of a snapshot, and reports whether it is one that writeTo adds.
func (s Staging) restore(rec *rdb.Record) (known bool, err error) {
	if string(rec.Name) == auxSpool && s.id != 0 {
		s.spool.Append(rec.Text)
		return true, nil
	} else if string(rec.Name) != auxStaging || s.id != 0 {
		return false, nil
	}
	r := wire.Reader{Rest: rec.Text}
	s.id, s.switched, s.phase = r.Number(), r.Number(), staging.Phase(r.Bytes())
	for _, n := range s.numbers() {
		*n = int64(r.Number())
	}
	for i := range s.slots {
		s.slots[i] = r.Number()
	}
	if !r.Done() || s.loaded < 0 || s.checked < s.loaded {
		return true, fmt.Errorf("%w: field %s is %.80q", ErrSnapshot, auxStaging, rec.Text)
	}
	if s.id != 0 {
		s.spool = staging.NewSpool(s.m.spools, s.loaded)
	}
	return true, nil
}
