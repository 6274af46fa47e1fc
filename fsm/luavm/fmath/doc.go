// Package fmath provides the floating-point functions of Lua's math library, with results that are
// bit-identical on every architecture and with every Go version.
//
// Scripts run inside the replicated state machine, so a difference in the last bit, or in the sign
// of a NaN, would make replicas diverge. The standard math package cannot be used: it has assembly
// for some architectures, its algorithms may change between releases, and it often differs from
// glibc, whose results Redis returns. This package follows three rules:
//
//   - It uses only operations whose results are exactly specified, such as +, -, *, /, math.Sqrt
//     and math.FMA. It converts a float64 to an integer only if the value is in range.
//   - It wraps every product and quotient in float64(...), which forbids the compiler to fuse it
//     with an addition. Quotients count because division by a power of two becomes a product.
//   - It never lets hardware arithmetic produce or propagate a NaN, because processors disagree
//     about the sign and payload. It builds each NaN from bits.
//
// Any change to any result is a change to the state machine: replicas that run different releases
// would disagree. TestChecksum pins the results.
//
// # Accuracy
//
// Pow, Exp, Log and the trigonometric functions and their inverses reduce the argument with a small
// table and sum a Taylor series in double-double arithmetic, to about 80 bits. The result is
// correctly rounded unless it lies within about 2^-25 ULP (units in the last place) of the midpoint
// between two float64 values. There is no slower second pass for that case, so the time of every
// call is bounded. glibc rounds these functions correctly for nearly all arguments, so correct
// rounding reproduces its results without reproducing its algorithms.
//
// glibc evaluates log10, sinh, cosh and tanh in plain float64 arithmetic, with errors of up to
// about 2 ULP. For those, this package uses the same textbook identities, and prefers agreement
// with Redis to accuracy. Sqrt, Fmod and Ldexp are exact or correctly rounded.
//
// # Special cases
//
// Special cases follow Annex F of C99. The sign of a NaN, which C99 leaves open and Lua's tostring
// shows, is that of Redis 7.0 with glibc 2.36 on x86-64. A NaN argument is returned as a quiet NaN
// with its payload.
//
// No function allocates, and the tables need no initialization at run time.
package fmath
