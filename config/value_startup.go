package config

import (
	"errors"
	"strconv"
	"strings"
)

// This file parses and formats three Redis directives that need value types of their own. A value
// type's set parses the arguments, get returns the text for CONFIG GET, and lines returns the lines
// for CONFIG REWRITE.

// oomMode returns the value type of oom-score-adj. Like Redis, it reports "relative" as "yes".
func oomMode(at func(*Settings) *string) value {
	parse := enumParser("no", "yes", "relative", "absolute")
	return scalar[string]{at: at, format: asIs, parse: func(arg string) (string, error) {
		mode, err := parse(arg)
		if mode == "relative" {
			mode = "yes"
		}
		return mode, err
	}}
}

var errOOMValues = errors.New("Invalid oom-score-adj-values, elements must be between -2000 and 2000.")

// oomValues is oom-score-adj-values: always three numbers.
type oomValues struct{}

func (oomValues) set(s *Settings, args []string, _ bool) error {
	values := s.OOMScore.Values
	if len(args) != len(values) {
		return errArgCount
	}
	for i, arg := range args {
		n, err := strconv.ParseInt(arg, 10, 64)
		if arg == "" {
			n, err = 0, nil // Redis uses strtoll, which parses "" as 0.
		}
		if err != nil || n < -2000 || n > 2000 {
			return errOOMValues
		}
		values[i] = n
	}
	s.OOMScore.Values = values
	return nil
}

func (oomValues) get(s *Settings) string {
	words := make([]string, len(s.OOMScore.Values))
	for i, n := range s.OOMScore.Values {
		words[i] = formatInt(n)
	}
	return strings.Join(words, " ")
}

func (v oomValues) lines(s *Settings, name string) []string { return []string{name + " " + v.get(s)} }

var (
	errPercentiles     = errors.New("Invalid latency-tracking-info-percentiles parameters")
	errPercentileRange = errors.New("latency-tracking-info-percentiles parameters should sit between [0.0,100.0]")
)

// percentiles is latency-tracking-info-percentiles: numbers, or one empty argument for none.
type percentiles struct{ list }

func (v percentiles) set(s *Settings, args []string, _ bool) error {
	if len(args) == 1 && args[0] == "" {
		args = nil
	}
	words := make([]string, len(args))
	for i, arg := range args {
		f, err := strconv.ParseFloat(arg, 64)
		if err != nil || f != f {
			return errPercentiles
		}
		if f < 0 || f > 100 {
			return errPercentileRange
		}
		// Redis prints six decimals, without trailing zeros.
		words[i] = strings.TrimRight(strings.TrimRight(strconv.FormatFloat(f, 'f', 6, 64), "0"), ".")
	}
	*v.at(s) = words
	return nil
}
