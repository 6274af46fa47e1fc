package routing

import (
	"time"
)

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// SetDeliveryTimeoutForTest sets the time limit for delivering a batch of PUBLISH messages.
func SetDeliveryTimeoutForTest(p *PubSub, d time.Duration) {
	p.spread.limit = d
}

// Private constants that the tests use.
const (
	MaxMessageBytesForTest = maxMessageBytes
)
