package tool

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A timestamp on the command line is split into a wall-clock time and a zone, which are resolved
// separately. A plain list of layouts for time.ParseInLocation would be shorter, but that function
// guesses: it reads an unknown zone abbreviation as UTC, and picks one reading of a local time that
// a clock change repeats or skips. A wrong guess restores the wrong data.

const timestampExamples = "'2026-12-21 14:03:20' (local time), '2026-12-21 14:03:20.5 UTC', " +
	"2026-12-21T14:03:20+01:00, 20261221T140320Z, or Unix seconds or milliseconds"

// wallLayouts are the accepted dates and times of day, without a zone. All layouts with seconds
// also accept a fraction.
var wallLayouts = []string{
	"2006-01-02 15:04:05", "2006-01-02T15:04:05", "2006-01-02 15:04", "2006-01-02T15:04",
	"20060102T150405",
	// The output of date(1) in the C and English locales.
	"Mon Jan 2 15:04:05 2006", "Mon Jan 2 3:04:05 PM 2006", "Mon 2 Jan 15:04:05 2006",
	"Mon 2 Jan 2006 15:04:05", "Mon 2 Jan 2006 3:04:05 PM",
	"Mon, 2 Jan 2006 15:04:05", // RFC 5322 and HTTP
	"2 Jan 2006 15:04:05",      // the log of Redis
}

var (
	// Other numbers of digits are more likely a date without separators, or a typing error.
	unixSeconds = regexp.MustCompile(`^@?([1-9]\d{9})(?:\.(\d{1,9}))?$`)
	unixMillis  = regexp.MustCompile(`^[1-9]\d{12}$`)

	zoneBeforeYear = regexp.MustCompile(`^(.*:\d\d(?: [AP]M)?) ([A-Z]{3,5}|[+-]\d+) (\d{4})$`)
	// The groups are the wall-clock time, then an offset's sign, hours and minutes, or a zone name.
	wallAndZone = regexp.MustCompile(`^(.*?\d(?: [AP]M)?) ?` +
		`(?:(?:UTC|GMT)?([+-])(1[0-4]|0?\d)(?::?([0-5]\d))?(?: [A-Z]{3,5})?|(Z|[A-Z]{3,5}))$`)
)

// parseTimestamp reads a point in time in the usual spellings. A time without a zone is in this
// machine's zone. Text that does not identify exactly one point in time is an error.
func parseTimestamp(text string) (time.Time, error) { return parseTimestampIn(text, time.Local) }

// parseTimestampIn is parseTimestamp for a machine in the given zone.
func parseTimestampIn(text string, local *time.Location) (time.Time, error) {
	clean := strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if clean == "" {
		return time.Time{}, errors.New("the time is empty (is a shell variable unset?): write " + timestampExamples)
	}
	if at, err := time.Parse(time.RFC3339, clean); err == nil {
		return at, nil
	}
	if at, ok := parseUnix(clean); ok {
		return at, nil
	}
	clean = zoneBeforeYear.ReplaceAllString(clean, "$1 $3 $2")
	if wall, ok := parseWall(clean); ok {
		return resolveLocal(text, wall, local)
	}
	if m := wallAndZone.FindStringSubmatch(clean); m != nil {
		if wall, ok := parseWall(m[1]); ok {
			if m[5] != "" {
				return resolveNamed(text, wall, m[5], local)
			}
			offset := time.Duration(digits(m[3]))*time.Hour + time.Duration(digits(m[4]))*time.Minute
			if m[2] == "-" {
				offset = -offset
			}
			return wall.Add(-offset), nil
		}
	}
	return time.Time{}, fmt.Errorf("invalid time %.80q: use %s", text, timestampExamples)
}

// digits returns the value of digits that a pattern has matched, or 0 for an empty match.
func digits(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64) // the patterns limit the length
	return n
}

// parseUnix reads Unix seconds or milliseconds.
func parseUnix(text string) (time.Time, bool) {
	if m := unixSeconds.FindStringSubmatch(text); m != nil {
		return time.Unix(digits(m[1]), digits((m[2] + "000000000")[:9])), true
	}
	if unixMillis.MatchString(text) {
		return time.UnixMilli(digits(text)), true
	}
	return time.Time{}, false
}

// parseWall reads a date and time of day without a zone, and returns them as if they were in UTC.
func parseWall(text string) (time.Time, bool) {
	for _, layout := range wallLayouts {
		if wall, err := time.Parse(layout, text); err == nil && wall.Unix() > 0 {
			return wall, true
		}
	}
	return time.Time{}, false
}

// readings returns a wall-clock time with each offset that the zone uses within a day of it, and
// those of the readings that the zone's clocks really show.
func readings(wall time.Time, zone *time.Location) (all, valid []time.Time) {
	for _, shift := range []time.Duration{-24 * time.Hour, 0, 24 * time.Hour} {
		name, offset := wall.Add(shift).In(zone).Zone()
		at := wall.Add(-time.Duration(offset) * time.Second).In(time.FixedZone(name, offset))
		if slices.ContainsFunc(all, at.Equal) {
			continue
		}
		all = append(all, at)
		if _, actual := at.In(zone).Zone(); actual == offset {
			valid = append(valid, at)
		}
	}
	return all, valid
}

// resolveLocal returns the only point in time at which the local clocks show wall.
func resolveLocal(text string, wall time.Time, local *time.Location) (time.Time, error) {
	all, valid := readings(wall, local)
	if len(valid) == 1 {
		return valid[0], nil
	}
	problem := "occurs twice"
	if len(valid) == 0 {
		problem = "does not exist"
	}
	return time.Time{}, fmt.Errorf("%.80q %s in this machine's time zone, because the clocks change: write %s or %s",
		text, problem, all[0].Format(time.RFC3339Nano), all[len(all)-1].Format(time.RFC3339Nano))
}

// resolveNamed resolves a zone abbreviation. Abbreviations are not unique (CST, IST), so only
// UTC's names and the one that the local zone uses at that time are accepted.
func resolveNamed(text string, wall time.Time, name string, local *time.Location) (time.Time, error) {
	if name == "Z" || name == "UTC" || name == "GMT" {
		return wall, nil
	}
	_, valid := readings(wall, local)
	valid = slices.DeleteFunc(valid, func(at time.Time) bool {
		own, _ := at.Zone()
		return !strings.EqualFold(own, name)
	})
	if len(valid) != 1 {
		return time.Time{}, fmt.Errorf("cannot resolve the time zone %s in %.80q: write UTC or an offset such as +01:00", name, text)
	}
	return valid[0], nil
}
