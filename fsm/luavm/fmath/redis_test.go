package fmath

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"math"
	"net"
	"os/exec"
	"runtime"
	"testing"

	"github.com/quorate/quorate/test/oracle"
	"github.com/quorate/quorate/test/seeds"
)

// TestAgreementWithRedis measures how often results are bit-identical to those of redis-server.
// Run it with -v to see the percentages.
func TestAgreementWithRedis(t *testing.T) {
	conn := startRedis(t)
	for _, f := range functions {
		s := source{seeds.New(t)}
		for i, draw := range []distribution{f.ordinary, f.wide} {
			args := make([][2]float64, 20000**effort)
			for i := range args {
				args[i][0], args[i][1] = draw(&s)
			}
			same, largest := 0, uint64(0)
			for i, want := range evalInRedis(t, conn, f.name, args) {
				d := distance(f.call(args[i][0], args[i][1]), want)
				if largest = max(largest, d); d == 0 {
					same++
				}
			}
			percent := 100 * float64(same) / float64(len(args))
			report := t.Logf
			if percent < f.minAgreement || largest > uint64(f.maxError)+1 {
				report = t.Errorf
			}
			report("%-5s %-8s %7.3f%% of %d identical (floor %v%%), largest difference %d ULP",
				f.name, []string{"ordinary", "wide"}[i], percent, len(args), f.minAgreement, largest)
		}
	}
}

// TestSpecialCasesInRedis compares all pairs of special arguments, including the bits of NaNs.
func TestSpecialCasesInRedis(t *testing.T) {
	conn := startRedis(t)
	var args [][2]float64
	for _, x := range specials() {
		for _, y := range specials() {
			args = append(args, [2]float64{x, y})
		}
	}
	for _, f := range functions {
		for i, want := range evalInRedis(t, conn, f.name, args) {
			x, y := args[i][0], args[i][1]
			got := f.call(x, y)
			inexact := want != 0 && !isInf(want) && !math.IsNaN(want)
			if !identical(got, want) && !(inexact && distance(got, want) == 1) {
				t.Errorf("%s(%s, %s) = %s, Redis returns %s", f.name, show(x), show(y), show(got), show(want))
			}
		}
	}
}

// startRedis connects to a new redis-server. It skips the test unless the server has the C library
// whose behavior this package follows, because other versions differ in rounding and in NaN signs.
func startRedis(t *testing.T) net.Conn {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		t.Skip("the reference is redis-server on linux/amd64")
	}
	if libc, _ := exec.Command("getconf", "GNU_LIBC_VERSION").Output(); string(libc) != "glibc 2.36\n" {
		t.Skipf("the reference is redis-server with glibc 2.36, found %q", libc)
	}
	return oracle.Dial(t, oracle.Start(t, nil))
}

// evalInRedis applies a function of Lua's math library to each pair. Values travel as raw bits.
func evalInRedis(t *testing.T, conn net.Conn, name string, args [][2]float64) []float64 {
	t.Helper()
	const script = `
		local f, results = math[ARGV[1]], {}
		for at = 1, #ARGV[2], 16 do
			local x, y = struct.unpack('<dd', ARGV[2], at)
			results[#results + 1] = struct.pack('<d', f(x, y))
		end
		return table.concat(results)`
	packed, err := binary.Append(nil, binary.LittleEndian, args)
	if err != nil {
		t.Fatal(err)
	}
	request := []byte("*5\r\n")
	for _, arg := range []string{"EVAL", script, "0", name, string(packed)} {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	if _, err := conn.Write(request); err != nil {
		t.Fatal(err)
	}
	r := bufio.NewReader(conn)
	if head, err := r.ReadString('\n'); head != fmt.Sprintf("$%d\r\n", 8*len(args)) {
		t.Fatalf("math.%s: unexpected reply %q: %v", name, head, err)
	}
	results := make([]float64, len(args))
	if err := binary.Read(r, binary.LittleEndian, results); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Discard(len("\r\n")); err != nil {
		t.Fatal(err)
	}
	return results
}

// distance returns the difference in ULP. It is huge if the signs differ.
func distance(a, b float64) uint64 {
	x, y := math.Float64bits(a), math.Float64bits(b)
	return max(x, y) - min(x, y)
}

// show formats x for a failure message, a NaN with its bits.
func show(x float64) string {
	if math.IsNaN(x) {
		return fmt.Sprintf("NaN(%#x)", math.Float64bits(x))
	}
	return fmt.Sprint(x)
}
