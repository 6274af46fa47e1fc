package expr

import (
	"fmt"
	"math"
	"strconv"
	"time" // Only for the calendar in UTC. This file reads neither the clock nor the local time zone.

	"github.com/quorate/quorate/fsm/search/meter"
)

// This file implements the date and time functions for the APPLY and FILTER expressions of search
// queries. Times are Unix seconds in UTC. timefmt and parsetime take the formats of C's strftime,
// which are translated to Go's layouts one conversion at a time. The meter limits the query's work,
// and records its first error.

// timeOf converts Unix seconds.
func timeOf(v Value) (time.Time, bool) {
	const latest = 1 << 55 // Its year fits into 32 bits.
	if x, ok := v.Float(); ok && math.Abs(x) < latest {
		return time.Unix(int64(x), 0).UTC(), true
	}
	return time.Time{}, false
}

func timeFunction(f func(time.Time) int64) function {
	return function{1, 1, "", func(_ *meter.Meter, a []Value) Value {
		t, ok := timeOf(a[0])
		if x, _ := a[0].Float(); !ok || x < 0 {
			return null
		}
		return Num(float64(f(t)))
	}}
}

func startOfMinute(t time.Time) int64 { return t.Truncate(time.Minute).Unix() }
func startOfHour(t time.Time) int64   { return t.Truncate(time.Hour).Unix() }
func startOfDay(t time.Time) int64    { return t.Truncate(24 * time.Hour).Unix() }
func startOfMonth(t time.Time) int64  { return startOfDay(t.AddDate(0, 0, 1-t.Day())) }
func year(t time.Time) int64          { return int64(t.Year()) }
func monthOfYear(t time.Time) int64   { return int64(t.Month() - time.January) }
func dayOfWeek(t time.Time) int64     { return int64(t.Weekday()) }
func dayOfMonth(t time.Time) int64    { return int64(t.Day()) }
func dayOfYear(t time.Time) int64     { return int64(t.YearDay() - 1) }

// layouts translates the conversions of strftime that Go's layouts can express.
var layouts = map[byte]string{
	'Y': "2006", 'y': "06", 'm': "01", 'b': "Jan", 'h': "Jan", 'B': "January", 'd': "02", 'e': "_2",
	'j': "002", 'a': "Mon", 'A': "Monday", 'H': "15", 'I': "03", 'M': "04", 'S': "05", 'p': "PM",
	'F': "2006-01-02", 'D': "01/02/06", 'x': "01/02/06", 'T': "15:04:05", 'X': "15:04:05", 'R': "15:04",
	'r': "03:04:05 PM", 'c': time.ANSIC, 'z': "-0700", 'Z': "GMT", 'n': "\n", 't': "\t", '%': "%",
}

// parseLayouts replaces layouts whose leading zeros are optional in input.
var parseLayouts = map[byte]string{'m': "1", 'd': "2", 'I': "3", 'M': "4", 'S': "5", 'F': "2006-1-2"}

func unsupportedConversion(c byte) error {
	return fmt.Errorf("The time format %%%c is not supported by this server", c)
}

func timefmt(m *meter.Meter, a []Value) Value {
	t, ok := timeOf(a[0])
	format := "%FT%TZ"
	if len(a) > 1 {
		format = a[1].Str
	}
	if !ok || format == "" {
		return null
	}
	var out []byte
	for i := 0; i < len(format) && m.Work(1); i++ {
		if format[i] != '%' || i+1 == len(format) {
			out = append(out, format[i])
			continue
		}
		i++
		if out = appendConversion(out, t, format[i]); out == nil {
			m.Fail(unsupportedConversion(format[i]))
		} else if len(out) > maxResult {
			m.Fail(errResultTooLarge)
		}
	}
	return Str(string(out))
}

// appendConversion returns nil for an unknown conversion.
func appendConversion(dst []byte, t time.Time, c byte) []byte {
	if layout, ok := layouts[c]; ok {
		return t.AppendFormat(dst, layout)
	}
	isoYear, isoWeek := t.ISOWeek()
	switch sinceMonday := (dayOfWeek(t) + 6) % 7; c {
	case 's':
		return strconv.AppendInt(dst, t.Unix(), 10)
	case 'w':
		return strconv.AppendInt(dst, dayOfWeek(t), 10)
	case 'u':
		return strconv.AppendInt(dst, sinceMonday+1, 10)
	case 'G':
		return strconv.AppendInt(dst, int64(isoYear), 10)
	case 'V':
		return fmt.Appendf(dst, "%02d", isoWeek)
	case 'U':
		return fmt.Appendf(dst, "%02d", (dayOfYear(t)+7-dayOfWeek(t))/7)
	case 'W':
		return fmt.Appendf(dst, "%02d", (dayOfYear(t)+7-sinceMonday)/7)
	}
	return nil
}

// parsetime matches the literal parts of the format itself, because Go's layouts cannot quote them.
func parsetime(m *meter.Meter, a []Value) Value {
	const longestFormat = 128
	rest, format := a[0].Str, a[1].Str
	if len(format) > longestFormat {
		m.Fail(fmt.Errorf("The format of parsetime can have %d bytes", longestFormat))
	}
	layout, fields := "2006", "1900" // The default year of strptime.
	for i := 0; i < len(format) && m.Work(32); i++ {
		if format[i] != '%' || i+1 == len(format) {
			if rest == "" || rest[0] != format[i] {
				return null
			}
			rest = rest[1:]
			continue
		}
		i++
		part, ok := parseLayouts[format[i]]
		if !ok {
			part, ok = layouts[format[i]]
		}
		if !ok {
			m.Fail(unsupportedConversion(format[i]))
		}
		n := matchLayout(part, rest)
		layout, fields, rest = layout+"|"+part, fields+"|"+rest[:n], rest[n:]
	}
	t, err := time.ParseInLocation(layout, fields, time.UTC)
	if err != nil {
		return null
	}
	return Num(float64(t.Unix()))
}

// matchLayout returns the length of the longest prefix of s that a layout accepts.
func matchLayout(layout, s string) (n int) {
	for n = min(len(s), len(layout)+len("Wednesday")-len("Monday")); n > 0; n-- {
		if _, err := time.ParseInLocation(layout, s[:n], time.UTC); err == nil {
			break
		}
	}
	return n
}
