package tool

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/tool/backup"
)

// This file parses the retention period of "quorate backup --keep": the age beyond which the
// backups of a series are deleted, once a newer good one exists.

// age is a duration on the command line: a whole number and a unit. The unit "m" means minutes.
type age time.Duration

// Set reads a duration such as 36h, 7d or 6mo.
func (a *age) Set(text string) error {
	number, name := splitUnit(text)
	unit := ageUnit(name)
	n, err := strconv.ParseInt(number, 10, 64)
	if err != nil || unit == 0 || n < 1 || n > int64(100*ageUnit("y")/unit) {
		return errors.New("expected a whole number and a unit, such as 90min, 36h, 7d, 4w, 6mo or 1y, between 1s and 100y")
	}
	*a = age(time.Duration(n) * unit)
	return nil
}

// splitUnit separates the letters at the end of a text from the rest, in lower case.
func splitUnit(text string) (number, unit string) {
	text = strings.ToLower(strings.TrimSpace(text))
	number = strings.TrimRight(text, "abcdefghijklmnopqrstuvwxyz")
	return strings.TrimSpace(number), text[len(number):]
}

// ageUnit returns the length of a unit, or 0 if it is unknown. Months and years have their
// greatest length, so that no backup is deleted earlier than the calendar suggests.
func ageUnit(name string) time.Duration {
	switch name {
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return day
	case "w", "week", "weeks":
		return 7 * day
	case "mo", "month", "months":
		return 31 * day
	case "y", "yr", "yrs", "year", "years":
		return 366 * day
	}
	return 0
}

// retention is the value of "backup --keep".
type retention struct {
	keep   time.Duration // as backup.Series.Keep
	number string        // as typed
}

// String implements pflag.Value.
func (r *retention) String() string {
	if r.keep <= 0 {
		return ""
	}
	return r.keep.String()
}

// Type implements pflag.Value.
func (*retention) Type() string { return "duration" }

// Set implements pflag.Value. The unit "m" can mean minutes or months. It is no error, because a
// scheduled backup must still be taken, but it disables all deletion.
func (r *retention) Set(text string) error {
	var a age
	if err := a.Set(text); err != nil {
		return err
	}
	number, unit := splitUnit(text)
	*r = retention{keep: time.Duration(a), number: number}
	if unit == "m" {
		r.keep = backup.KeepAll
	}
	return nil
}

// warn asks for another spelling if the value is ambiguous.
func (r *retention) warn(w io.Writer) {
	if r.keep == backup.KeepAll {
		fmt.Fprintf(w, "Warning: --keep %sm can mean minutes or months, so no backup was deleted. "+
			"Write --keep %[1]smin for minutes or --keep %[1]smo for months.\n", r.number)
	}
}
