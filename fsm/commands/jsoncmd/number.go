package jsoncmd

import (
	"math/big"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
	"github.com/quorate/quorate/fsm/luavm/fmath"
	"github.com/quorate/quorate/rules"
)

// An arithmetic is JSON.NUMINCRBY or one of its relatives. Two integers yield an exact integer or an
// error. Falling back to a float would let a counter lose increments silently.
type arithmetic struct {
	event   string
	steps   int64
	float   func(x, y float64) float64
	integer func(z, x, y *big.Int) *big.Int // Returns nil if the result must be a float.
}

var (
	addition       = arithmetic{"json.numincrby", 12, func(x, y float64) float64 { return x + y }, (*big.Int).Add}
	multiplication = arithmetic{"json.nummultby", 12, func(x, y float64) float64 { return x * y }, (*big.Int).Mul}
	exponentiation = arithmetic{"json.numpowby", 48, fmath.Pow, integerPower}
)

func integerPower(z, x, y *big.Int) *big.Int {
	if y.Sign() < 0 {
		return nil
	}
	if y.BitLen() > 6 { // Only -1, 0 and 1 do not overflow, and for them only the parity matters.
		y = big.NewInt(64 + int64(y.Bit(0)))
	}
	return z.Exp(x, y, nil)
}

// run implements the command, whose arguments are key path value. Reply: the new values, as JSON text
// in RESP2 and as an array in RESP3.
func (a arithmetic) run(c *call.WriteCall) {
	operand, ok := kindArg(&c.ReadCall, 3, jsondoc.Float)
	if !ok {
		return
	}
	r, ok := operation{event: a.event, kind: jsondoc.Float}.apply(c, 2, func(e *editor, m jsonpath.Match) (v, result jsondoc.Value) {
		v = a.compute(e, m.Value, operand, c.Rules())
		return v, v
	})
	if !ok {
		return
	}
	if c.Proto == 3 {
		results{values: r.values}.reply(&c.ReadCall, replyTree)
		return
	}
	for i, v := range r.values {
		if !v.Exists() {
			r.values[i] = jsondoc.NewNull()
		}
	}
	replyCompact(&c.ReadCall, !r.legacy, r.values...)
}

func (a arithmetic) compute(e *editor, x, y jsondoc.Value, level rules.Level) (v jsondoc.Value) {
	if e.Spend(a.steps); x.Kind() == jsondoc.Int && y.Kind() == jsondoc.Int {
		switch z := a.integer(new(big.Int), bigInt(x), bigInt(y)); {
		case z == nil:
		case z.IsInt64():
			return jsondoc.NewInt(z.Int64())
		case z.IsUint64() && !(bigInt(x).IsInt64() && bigInt(y).IsInt64()) && level.Has(rules.SearchAsInRedis):
			v, _ = jsondoc.Parse(z.Append(nil, 10)) // Digits are valid JSON.
			return v
		default:
			e.Fail(errOverflow)
			return v
		}
	}
	if v = jsondoc.NewFloat(a.float(x.Float(), y.Float())); !v.Exists() {
		e.Fail(errNotFinite)
	}
	return v
}

func bigInt(v jsondoc.Value) *big.Int {
	if n, ok := v.Int(); ok {
		return big.NewInt(n)
	}
	z, _ := new(big.Int).SetString(v.String(), 10)
	return z
}
