package cells

import (
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
)

// Shares are added as exact decimal numbers, and rounded only to be shown. With floating point the order of regions would count, and taking a sum away would
// leave a rest. "" is 0.

// longestNumber has room for the sum of the largest and the smallest number that decimal lets in.
const longestNumber = 32 << 10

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

// isNumber reports whether a value can be counted on.
func isNumber(text string) bool {
	_, small := integer(text)
	return text != "" && (small || len(text) <= longestNumber/6 && decimal.MatchString(text))
}

// isSum reports whether a text is one that plus returns.
func isSum(text string) bool {
	_, small := integer(text)
	return small || len(text) <= longestNumber && exact.MatchString(text)
}

func fraction(text string) *big.Rat {
	r, ok := new(big.Rat).SetString(text)
	if !ok { // ""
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
	return written(new(big.Rat).Add(fraction(a), fraction(b)))
}

func minus(a, b string) string {
	if y, ok := integer(b); ok && y != math.MinInt64 {
		return plus(a, strconv.FormatInt(-y, 10))
	}
	return written(new(big.Rat).Sub(fraction(a), fraction(b)))
}

func written(r *big.Rat) string {
	digits, _ := r.FloatPrec() // sums of decimal numbers end
	return r.FloatString(digits)
}

// shownDigits is how many INCRBYFLOAT writes behind the point.
const shownDigits = 17

// shown returns a sum as a value of a type.
func shown(kind keyspace.Kind, sum string) []byte {
	if kind == keyspace.KindZSet {
		score, _ := strconv.ParseFloat(sum, 64) // beyond the range it is infinite
		return ScoreText(score)
	}
	if point := strings.IndexByte(sum, '.'); point >= 0 && len(sum)-point-1 > shownDigits {
		sum = strings.TrimSuffix(strings.TrimRight(fraction(sum).FloatString(shownDigits), "0"), ".")
	}
	if sum == "-0" {
		sum = "0"
	}
	return []byte(sum)
}

// ScoreText returns the value of a member of a sorted set.
func ScoreText(score float64) []byte {
	if score == math.Trunc(score) && math.Abs(score) < 1<<53 {
		return strconv.AppendFloat(nil, score, 'f', 0, 64)
	}
	return strconv.AppendFloat(nil, score, 'g', -1, 64)
}
