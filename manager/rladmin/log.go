package rladmin

import (
	"fmt"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/remote"
)

// defaultEvents is the number of events shown without the keyword "last".
const defaultEvents = 50

// events implements "log", which prints the cluster's event log.
func events(c *call) error {
	most := defaultEvents
	if text := c.value("last"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return fmt.Errorf("invalid value %.40q for last: expected a positive number", text)
		}
		most = n
	}
	raw, err := c.Client.Events(c, most, time.Time{})
	if err != nil {
		return err
	}
	t, err := remote.EventTable(raw)
	if err != nil {
		return err
	}
	return t.Write(c.Out)
}
