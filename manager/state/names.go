package state

import (
	"fmt"
	"regexp"
	"strconv"
)

// MachineName returns a machine's host name, or "machine N" if that is unknown or not unique.
func (s *State) MachineName(id int) string {
	if name := s.uniqueHostName(id); name != "" {
		return name
	}
	return fmt.Sprint("machine ", id)
}

func (s *State) uniqueHostName(id int) string {
	m := s.Machines[id]
	if m == nil {
		return ""
	}
	for other, o := range s.Machines {
		if other != id && o.Name == m.Name {
			return ""
		}
	}
	return m.Name
}

var (
	machineList = regexp.MustCompile(`\b[Mm]achines? (\d+(?:(?:, | and | or )\d+)*)\b`)
	digits      = regexp.MustCompile(`\d+`)
)

// WithMachineNames replaces phrases such as "machines 1 and 2" in a message with host names. A
// phrase stays unchanged unless all of its machines have unique names.
func (s *State) WithMachineNames(text string) string {
	return machineList.ReplaceAllStringFunc(text, func(phrase string) string {
		complete := true
		named := digits.ReplaceAllStringFunc(machineList.FindStringSubmatch(phrase)[1], func(number string) string {
			id, _ := strconv.Atoi(number) // no machine has a number that overflows
			name := s.uniqueHostName(id)
			complete = complete && name != ""
			return name
		})
		if !complete {
			return phrase
		}
		return named
	})
}

var zoneName = regexp.MustCompile(`^[A-Za-z0-9_.-]{0,64}$`)

// CheckZone returns the problem with the name of a zone, or nil. The empty name means no zone.
func CheckZone(zone string) *Problem {
	if !zoneName.MatchString(zone) {
		return Invalid("rack_id_required", "invalid zone name %.80q: use letters, digits, dots and hyphens", zone)
	}
	return nil
}
