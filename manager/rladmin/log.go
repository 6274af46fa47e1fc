package rladmin

import (
	"fmt"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/remote"
)

// usualEvents is how many are shown if nobody says it.
const usualEvents = 50

// events shows what has happened.
func events(c *call) error {
	most := usualEvents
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
