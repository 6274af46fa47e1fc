package store

import "github.com/quorate/quorate/fsm"

// An evictionBacklog slows writes down while they add more than eviction removes. Each time that they
// raise the usage to a new peak, the next commands that would do so wait for twice as many rounds.
//
// With a fixed number of rounds, a cache could grow without bound. Waiting until there is room would let
// a few large values block all clients for seconds.
type evictionBacklog struct {
	peak      int64 // The highest usage at which commands have run since there was last enough room.
	doublings int
}

// delays reports whether commands that have waited for that many rounds must wait for e too.
func (b *evictionBacklog) delays(e *fsm.Eviction, rounds int) bool {
	return e.Usage > b.peak && rounds>>b.doublings < fsm.EvictRounds
}

// admit notes that commands run with e.
func (b *evictionBacklog) admit(e *fsm.Eviction) {
	if !e.Short {
		*b = evictionBacklog{}
	} else if e.Usage > b.peak {
		b.peak, b.doublings = e.Usage, b.doublings+1
	}
}
