package expr

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/quorate/quorate/fsm/geo"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/text"
)

// This file implements the functions for the APPLY and FILTER expressions of search queries, such
// as upper(@name) in FT.AGGREGATE. A call compiles to an Expr, a closure that is evaluated for each
// row. The meter limits the query's time (Work, Scanned) and memory (Keep), and records its first
// error.

// A function is one entry of the table below.
type function struct {
	least, most int    // The number of arguments.
	strings     string // Has "s" at the position of each argument that must be a string.
	run         func(m *meter.Meter, args []Value) Value
}

// functions lists the functions by name. Source: Redis's page "Aggregations".
var functions = map[string]function{
	"abs": mathFunction(math.Abs), "ceil": mathFunction(math.Ceil), "floor": mathFunction(math.Floor),
	"exp": mathFunction(math.Exp), "log": mathFunction(math.Log), "log2": mathFunction(math.Log2),
	"sqrt": mathFunction(math.Sqrt),

	"lower": caseFunction(text.Lower), "upper": caseFunction(text.Upper),

	"exists":      {1, 1, "", func(_ *meter.Meter, a []Value) Value { return Bool(!a[0].Absent()) }},
	"to_number":   {1, 1, "", func(m *meter.Meter, a []Value) Value { return Num(numberOf(m, a[0])) }},
	"to_str":      {1, 1, "", func(_ *meter.Meter, a []Value) Value { return Str(a[0].Text()) }},
	"strlen":      {1, 1, "s", func(_ *meter.Meter, a []Value) Value { return Num(float64(len(a[0].Str))) }},
	"startswith":  {2, 2, "ss", func(_ *meter.Meter, a []Value) Value { return Bool(strings.HasPrefix(a[0].Str, a[1].Str)) }},
	"contains":    {2, 2, "ss", contains},
	"substr":      {3, 3, "s", substr},
	"format":      {1, maxOperands, "s", format},
	"split":       {1, 3, "sss", split},
	"geodistance": {2, 4, "", geodistance},
	"case":        {3, 3, "", nil}, // See bind.

	"timefmt":   {1, 2, ".s", timefmt},
	"parsetime": {2, 2, "ss", parsetime},

	"minute": timeFunction(startOfMinute), "hour": timeFunction(startOfHour), "day": timeFunction(startOfDay),
	"month": timeFunction(startOfMonth), "year": timeFunction(year), "monthofyear": timeFunction(monthOfYear),
	"dayofweek": timeFunction(dayOfWeek), "dayofmonth": timeFunction(dayOfMonth), "dayofyear": timeFunction(dayOfYear),
}

// bind returns the call of a function.
func bind(name string, args []Expr) (Expr, error) {
	f, known := functions[name]
	switch {
	case name == "matched_terms":
		return nil, errors.New("matched_terms is not supported by this server")
	case !known:
		return nil, fmt.Errorf("Unknown function name '%.80s'", name)
	case len(args) < f.least || len(args) > f.most:
		return nil, fmt.Errorf("Function '%s' expects between %d and %d arguments, but got %d", name, f.least, f.most, len(args))
	case name == "case": // It evaluates only one of its branches.
		return func(m *meter.Meter, row []Value) Value {
			if args[0](m, row).True() {
				return args[1](m, row)
			}
			return args[2](m, row)
		}, nil
	}
	return func(m *meter.Meter, row []Value) Value {
		values, size := make([]Value, len(args)), 0
		for i, arg := range args {
			if values[i] = arg(m, row); values[i].Kind == Missing && name != "exists" {
				m.Keep(-size)
				return Value{}
			}
			if i < len(f.strings) && f.strings[i] == 's' && values[i].Kind != String {
				m.Fail(fmt.Errorf("Invalid type for argument %d in function '%s': expected a string", i+1, name))
			}
			n := values[i].Size()
			if size += n; !m.Keep(n) || !m.Scanned(n) {
				return null
			}
		}
		m.Keep(-size)
		return f.run(m, values)
	}, nil
}

func mathFunction(f func(float64) float64) function {
	return function{1, 1, "", func(_ *meter.Meter, a []Value) Value {
		if x, ok := a[0].Float(); ok {
			return Num(f(x))
		}
		return Num(math.NaN())
	}}
}

func caseFunction(f func(string) string) function {
	return function{1, 1, "", func(_ *meter.Meter, a []Value) Value {
		if a[0].Kind != String {
			return null
		}
		return Str(f(a[0].Str))
	}}
}

func contains(_ *meter.Meter, a []Value) Value {
	if a[1].Str == "" {
		return Num(float64(len(a[0].Str) + 1))
	}
	return Num(float64(strings.Count(a[0].Str, a[1].Str)))
}

// substr counts bytes. A negative offset counts from the end, and a negative length omits that many
// bytes at the end.
func substr(m *meter.Meter, a []Value) Value {
	size, from, n := float64(len(a[0].Str)), math.Trunc(numberOf(m, a[1])), math.Trunc(numberOf(m, a[2]))
	if from < 0 {
		from += size
	}
	if n < 0 {
		n += size - from
	}
	if from >= 0 && from < size && n > 0 {
		return Str(strings.Clone(a[0].Str[int(from):int(min(from+n, size))]))
	}
	return Str("")
}

// maxResult bounds what a function builds, in bytes. Repeated calls could otherwise double it at will.
const maxResult = 1 << 20

var errResultTooLarge = errors.New("The result of a function is larger than 1 MiB")

func format(m *meter.Meter, a []Value) Value {
	var out []byte
	for rest, args := a[0].Str, a[1:]; m.Work(1); {
		literal, after, found := strings.Cut(rest, "%")
		switch out = append(out, literal...); {
		case len(out) > maxResult:
			m.Fail(errResultTooLarge)
		case !found:
			return Str(string(out))
		case strings.HasPrefix(after, "%"):
			out, rest = append(out, '%'), after[1:]
		case !strings.HasPrefix(after, "s"):
			m.Fail(errors.New("Unknown format specifier passed: use %s"))
		case len(args) == 0:
			m.Fail(errors.New("Not enough arguments for format"))
		case args[0].Absent():
			out, rest, args = append(out, "(null)"...), after[1:], args[1:]
		default:
			out, rest, args = append(out, args[0].Text()...), after[1:], args[1:]
		}
	}
	return null
}

func split(m *meter.Meter, a []Value) Value {
	separators, padding := ",", " "
	if len(a) > 1 {
		separators = a[1].Str
	}
	if len(a) > 2 {
		padding = a[2].Str
	}
	in := func(set string) func(rune) bool {
		return func(c rune) bool { return m.Scanned(len(set)) && strings.ContainsRune(set, c) }
	}
	list, size := ListOf(), 0
	for part := range strings.FieldsFuncSeq(a[0].Str, in(separators)) {
		if v := Str(strings.Clone(strings.TrimFunc(part, in(padding)))); v.Str != "" {
			list.Items, size = append(list.Items, v), size+v.Size()
		}
		if size > maxResult {
			m.Fail(errResultTooLarge)
			break
		}
	}
	return list
}

// ParsePoint parses "longitude,latitude". A space may replace or follow the comma.
func ParsePoint(s string) (p geo.Point, ok bool) {
	s = strings.TrimSpace(s)
	i := strings.IndexAny(s, ", ")
	if i < 0 {
		return p, false
	}
	if p.Longitude, ok = options.ParseNumber(s[:i]); ok {
		p.Latitude, ok = options.ParseNumber(strings.TrimLeft(s[i:], ", "))
	}
	return p, ok && p.Valid()
}

// geodistance returns the meters between two points, each of which is a string or two numbers.
func geodistance(_ *meter.Meter, a []Value) Value {
	var points []geo.Point
	for ; len(a) > 0; a = a[1:] {
		p, ok := ParsePoint(a[0].Text())
		if !ok && len(a) > 1 {
			p, ok = ParsePoint(a[0].Text() + "," + a[1].Text())
			a = a[1:]
		}
		if !ok {
			return Num(math.NaN())
		}
		points = append(points, p)
	}
	if len(points) != 2 {
		return Num(math.NaN())
	}
	return Num(math.Round(geo.Distance(points[0], points[1])*100) / 100)
}
