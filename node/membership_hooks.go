package node

import (
	"context"

	"github.com/quorate/quorate/transport/peer"
)

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// Private methods that the tests call on a running node.
var (
	saveMeetingForTest  = (*Join).noteMeeting
	enrollForTest       = (*Join).enroll
	serveInviteForTest  = (*Join).serveInvite
	serveJoinForTest    = (*Bootstrap).serveJoin
	checkWitnessForTest = (*Bootstrap).mayWitness
	lastEntryForTest    = (*Replication).lastEntry
	mayTakeOverForTest  = (*Replication).entrusted
	serveProbeForTest   = (*Replacement).serveVacancy
	yieldToProbeForTest = (*Replacement).giveWayTo
	lastProbeForTest    = (*Replacement).listen
)

// Private values that the tests use.
var (
	errJoiningForTest          = errJoining
	errNotYetForTest           = errNotYet
	errProofNeededForTest      = errProofNeeded
	errWitnessInClusterForTest = errWitnessInCluster
)

// Private types that the tests use.
type (
	probeRequestForTest = vacancyCall
	probeTargetForTest  = place
)

// meetAndWaitForTest is like Meet, but also waits for a refusal that arrives late, as it can on a
// busy machine.
func meetAndWaitForTest(ctx context.Context, j *Join, addr string) error {
	m, err := j.beginMeeting(addr, false)
	if err != nil {
		return err
	}
	select {
	case <-m.done:
		return m.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// addDepartedForTest records a node as sent ahead to another cluster.
func addDepartedForTest(j *Join, id, addr string) {
	j.ahead.add(id, addr)
}

// keyringForTest returns the keys that the node accepts.
func keyringForTest(sec *LinkSecurity) *peer.Keyring {
	return sec.protection.ring
}

// checkedForTest returns a channel that is closed once the node knows whether it is superseded.
func checkedForTest(r *Replacement) <-chan struct{} {
	return r.vacancies.checked
}

// yieldingForTest reports whether the node is joining a cluster that probed it.
func yieldingForTest(r *Replacement) bool {
	return r.vacancies.yielding.Load()
}
