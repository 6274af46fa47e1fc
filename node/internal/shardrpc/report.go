package shardrpc

import (
	"cmp"
	"context"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots"
)

// This file sends another node the result of a request that had to wait, such as a blocked command
// or a key lock. That node is waiting for the result, so a failed send is retried.

// Node is the interface through which Report uses the local node.
type Node interface {
	Map() *slots.Map
	Stopping() <-chan struct{}
}

// Report calls send with the current address of another node, until it returns true. It gives up after
// retry.BudgetTime, so the receiver must cope with a lost report, and with a repeated one.
func Report(self Node, node string, send func(to *slots.Node) (done bool)) {
	if to := self.Map().Nodes[node]; to != nil {
		ReportTo(self, to, send)
	}
}

// ReportTo is like Report, but also reaches a node that has since been removed from the slot map.
func ReportTo(self Node, to *slots.Node, send func(to *slots.Node) (done bool)) {
	deadline := time.Now().Add(retry.BudgetTime)
	for pause := 3 * time.Millisecond; ; pause = min(2*pause, time.Second/4) {
		to = cmp.Or(self.Map().Nodes[to.ID], to)
		if send(to) || time.Now().After(deadline) || !retry.SleepOrStop(context.Background(), self.Stopping(), pause) {
			return
		}
	}
}
