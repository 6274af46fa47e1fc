package cells

import (
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
)

// In an active-active database, regions increment a counter concurrently, and all must arrive at
// the same sum.
//
// This file implements counter arithmetic on exact decimal strings, which are rounded only for
// clients. With floating point, the result would depend on the order of the additions, and a reset
// could leave a remainder. The empty string means 0.

// maxSumBytes is enough for the sum of the largest and the smallest number that isNumber accepts.
const maxSumBytes = 32 << 10

var (
	decimal = regexp.MustCompile(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?[0-4]?\d{1,3})?$`)
	exact   = regexp.MustCompile(`^(-?\d+(\.\d+)?)?$`)
)

func integer(text string) (int64, bool) {
	if text == "" {
		return 0, true
	}
	if len(text) > 20 {
		return 0, false
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil
}

// isNumber reports whether text is a number to which increments can be added.
func isNumber(text string) bool {
	_, small := integer(text)
	return text != "" && (small || len(text) <= maxSumBytes/6 && decimal.MatchString(text))
}

// isSum reports whether text has the format of a result of plus.
func isSum(text string) bool {
	_, small := integer(text)
	return small || len(text) <= maxSumBytes && exact.MatchString(text)
}

func fraction(text string) *big.Rat {
	r, ok := new(big.Rat).SetString(text)
	if !ok { // text is empty.
		return new(big.Rat)
	}
	return r
}

func plus(a, b string) string {
	if x, ok := integer(a); ok {
		if y, ok := integer(b); ok && (x+y > x) == (y > 0) {
			return strconv.FormatInt(x+y, 10)
		}
	}
	return formatExact(new(big.Rat).Add(fraction(a), fraction(b)))
}

func minus(a, b string) string {
	if y, ok := integer(b); ok && y != math.MinInt64 {
		return plus(a, strconv.FormatInt(-y, 10))
	}
	return formatExact(new(big.Rat).Sub(fraction(a), fraction(b)))
}

func formatExact(r *big.Rat) string {
	digits, _ := r.FloatPrec() // A sum of decimals has finitely many digits.
	return r.FloatString(digits)
}

// displayDigits is the number of decimal places that INCRBYFLOAT prints.
const displayDigits = 17

// formatSum rounds a sum to the value that clients see in a key of the given type.
func formatSum(kind keyspace.Kind, sum string) []byte {
	if kind == keyspace.KindZSet {
		score, _ := strconv.ParseFloat(sum, 64) // Overflow yields an infinity.
		return ScoreText(score)
	}
	if point := strings.IndexByte(sum, '.'); point >= 0 && len(sum)-point-1 > displayDigits {
		sum = strings.TrimSuffix(strings.TrimRight(fraction(sum).FloatString(displayDigits), "0"), ".")
	}
	if sum == "-0" {
		sum = "0"
	}
	return []byte(sum)
}

// ScoreText returns the canonical text of a score, which is the value of a sorted set element.
func ScoreText(score float64) []byte {
	if score == math.Trunc(score) && math.Abs(score) < 1<<53 {
		return strconv.AppendFloat(nil, score, 'f', 0, 64)
	}
	return strconv.AppendFloat(nil, score, 'g', -1, 64)
}
