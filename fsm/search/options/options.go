// Package options reads the arguments of the FT.* commands.
package options

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// A Reader consumes arguments. After the first error, it has none left and returns zero values, so a
// parser needs to check Err only at its end.
type Reader struct {
	Rest []string
	Err  error

	option string // The last keyword, for error messages.
}

// More reports whether arguments are left.
func (r *Reader) More() bool { return len(r.Rest) > 0 }

// Fail records an error, unless it is nil or there already is one.
func (r *Reader) Fail(err error) {
	if r.Err == nil && err != nil {
		r.Rest, r.Err = nil, err
	}
}

// Failf is like Fail, and formats the error.
func (r *Reader) Failf(format string, args ...any) { r.Fail(fmt.Errorf(format, args...)) }

// Unsupported refuses a feature of Redis by its name.
func (r *Reader) Unsupported(feature string) {
	r.Failf("%.80s is not supported by this server", feature)
}

// Unknown refuses the last keyword.
func (r *Reader) Unknown() { r.Failf("Unknown argument `%.80s`", r.option) }

// Keyword returns the next argument in upper case.
func (r *Reader) Keyword() string {
	r.option = strings.ToUpper(r.Text())
	return r.option
}

// Accept consumes the next argument if it is the given keyword.
func (r *Reader) Accept(keyword string) bool {
	if !r.More() || !strings.EqualFold(r.Rest[0], keyword) {
		return false
	}
	r.option, r.Rest = keyword, r.Rest[1:]
	return true
}

// Text returns the next argument.
func (r *Reader) Text() string {
	if !r.More() {
		r.Failf("Bad arguments for %.80s: Expected an argument, but none provided", r.option)
		return ""
	}
	text := r.Rest[0]
	r.Rest = r.Rest[1:]
	return text
}

// Int returns an integer from least to most.
func (r *Reader) Int(least, most int) int {
	text := r.Text()
	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > most {
		r.Failf("Bad arguments for %.80s: %.40q is not an integer from %d to %d", r.option, text, least, most)
		return least
	}
	return n
}

// Count returns an integer that is not negative. Larger values than any result can reach are lowered,
// so that the sum of two counts fits into an int.
func (r *Reader) Count() int {
	text := r.Text()
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		r.Failf("Bad arguments for %.80s: %.40q is not a non-negative integer", r.option, text)
	}
	return int(min(n, math.MaxInt32/2))
}

// Float returns a number from least to most.
func (r *Reader) Float(least, most float64) float64 {
	text := r.Text()
	x, ok := ParseNumber(text)
	if !ok || x < least || x > most {
		r.Failf("Bad arguments for %.80s: %.40q is not a number from %g to %g", r.option, text, least, most)
		return least
	}
	return x
}

// List returns the arguments that follow their count.
func (r *Reader) List() []string {
	n := r.Count()
	if n > len(r.Rest) {
		r.Failf("Bad arguments for %.80s: Expected %d arguments, but only %d follow", r.option, n, len(r.Rest))
		return nil
	}
	list := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return list
}

// Each reads a List, and calls read until it has consumed all of it.
func (r *Reader) Each(read func(*Reader)) {
	list := Reader{Rest: r.List(), option: r.option}
	for list.More() {
		read(&list)
	}
	r.Fail(list.Err)
}

// ParseNumber parses a decimal number or an infinity. NaN is not a number.
func ParseNumber(text string) (float64, bool) {
	const longest = 1024
	if len(text) > longest || strings.Contains(text, "_") {
		return 0, false
	}
	x, err := strconv.ParseFloat(text, 64)
	return x, err == nil && !math.IsNaN(x)
}
