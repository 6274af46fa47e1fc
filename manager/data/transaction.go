package data

import (
	"github.com/quorate/quorate/manager/state"
)

// This file lets the web console save an edit atomically, without overwriting a concurrent change.
// A request can carry an "expectation": a command that reads one key, and the reply that the
// console last saw. If the reply differs now, nothing is executed. The outcome of each command is
// recorded for the audit log.

var errNoTransactions = state.Invalid("db_command_failed", "your ACL does not allow transactions, so nothing was executed: it needs +@transaction")

// transact runs commands between MULTI and EXEC, if the expectation holds. It returns the reply of
// EXEC, or the first error reply, in which case nothing was executed.
//
// Nothing is pipelined: if MULTI were refused, the commands behind it would run one by one.
func transact(open *conn, expect *expectation, all []*command) (reply, error) {
	if expect != nil {
		if r, err := expect.watch(open); err != nil || r.kind == typeError {
			return r, err
		}
	}
	switch r, err := open.do("MULTI"); {
	case r.fails("NOPERM"):
		return reply{}, errNoTransactions
	case err != nil || r.kind == typeError:
		return r, err
	}
	for _, one := range all {
		r, err := open.do(one.args...)
		if one.rejected = r.kind == typeError; one.rejected {
			one.outcome = "error"
			_, err = open.do("DISCARD")
		}
		if err != nil || r.kind == typeError {
			return r, err
		}
		one.outcome = "" // it may have been redirected before
	}
	r, err := open.do("EXEC")
	if r.kind == typeNil {
		return r, errChanged
	}
	for i, one := range all {
		if one.outcome = outcome(r, err); r.kind == typeArray {
			one.outcome = outcome(r.item(i), err)
		}
	}
	return r, err
}

// watch watches the key if the user may, and returns errChanged unless the expectation holds.
func (e *expectation) watch(open *conn) (reply, error) {
	if r, err := open.do("WATCH", e.args[1]); err != nil || r.kind == typeError && !r.fails("NOPERM") {
		return r, err
	}
	r, err := open.do(e.args...)
	if err != nil || r.kind == typeError {
		return r, err
	}
	if (e.Value == nil) != (r.kind == typeNil) || e.Value != nil && (r.omitted > 0 || escape(r.text) != *e.Value) {
		return reply{}, errChanged
	}
	return r, nil
}
