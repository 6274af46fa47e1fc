package fsm

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/internal/local"
)

// These types are defined in package call, which is the API of command handlers.
type (
	Added     = call.Added
	Command   = call.Command
	Option    = call.Option
	Rand      = call.Rand
	Reach     = call.Reach
	ReadCall  = call.ReadCall
	Request   = call.Request
	Wait      = call.Wait
	WriteCall = call.WriteCall
)

// These types describe one process, and are not replicated.
type (
	AsideCall = local.AsideCall
	Running   = local.Running
	Stats     = local.Stats
)

// The values of Reach.
const (
	NamedKeys  = call.NamedKeys
	SeesAll    = call.SeesAll
	ChangesAll = call.ChangesAll
)

// NewRand returns a generator that starts at seed.
func NewRand(seed uint64) *Rand { return call.NewRand(seed) }
