package respclient

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/quorate/quorate/resp"
)

var small = Limits{Buffer: 16, Length: 100, Depth: 2, RESP3: true}

func reader(input string, limits Limits) *Reader {
	return NewReader(iotest.HalfReader(strings.NewReader(input)), limits)
}

func format(r Reply) string {
	text := string(rune(r.Kind)) + string(r.Text)
	for _, e := range r.Elems {
		text += "[" + format(e) + "]"
	}
	if r.Omitted > 0 {
		text += fmt.Sprintf("...%d", r.Omitted)
	}
	return text
}

var valid = map[string]string{
	"+OK\r\n":                        "+OK",
	"-ERR no\r\n":                    "-ERR no",
	":-500\r\n":                      ":-500",
	"$0\r\n\r\n":                     "$",
	"$4\r\na\r\nb\r\n":               "$a\r\nb",
	"$-1\r\n":                        "_",
	"*-1\r\n":                        "_",
	"_\r\n":                          "_",
	"=7\r\ntxt:a:b\r\n":              "=a:b",
	"*2\r\n-ERR\r\n*1\r\n*0\r\n":     "*[-ERR][*[*]]",
	"%1\r\n#t\r\n,1.5\r\n":           "%[#t][,1.5]",
	">2\r\n(12\r\n~1\r\n$1\r\nx\r\n": ">[(12][~[$x]]",
}

func TestReadReply(t *testing.T) {
	for input, want := range valid {
		r := reader(input+":1234567890\r\n", small)
		got, err := r.ReadReply()
		next, _ := r.ReadReply()
		if err != nil || format(got) != want || next.Int != 1234567890 {
			t.Errorf("%q: got %q, then %d, %v; want %q", input, format(got), next.Int, err, want)
		}
		for n := range len(input) {
			_, err := reader(input[:n], small).ReadReply()
			if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("%q: got %v, want the end of the stream", input[:n], err)
			}
		}
	}
}

func TestInvalidReplies(t *testing.T) {
	limits := small
	limits.RESP3 = false
	for _, input := range []string{
		"\r\n", "+OK\n", "?1\r\n", ":x\r\n", "$\r\n", "$-2\r\n", "$101\r\n", "*101\r\n", "_\r\n",
		"%0\r\n", "*1\r\n*1\r\n*1\r\n", "+longer than the buffer\r\n",
	} {
		if _, err := reader(input, limits).ReadReply(); !errors.As(err, new(*ProtocolError)) {
			t.Errorf("%q: got %v, want a protocol error", input, err)
		}
	}
	for _, line := range []string{"", "3", "+3", "*1", "$-1", "$4"} {
		_, err := reader("abcd\r\n", limits).ReadBulk([]byte(line), 3)
		if !errors.As(err, new(*ProtocolError)) {
			t.Errorf("ReadBulk(%q): got %v, want a protocol error", line, err)
		}
	}
}

func TestLongReplies(t *testing.T) {
	text := strings.Repeat("abc", firstAllocation)
	input := fmt.Sprintf("$%d\r\n%s\r\n+%[2]s\r\n", len(text), text)
	r := reader(input, Limits{Length: 1 << 30, LongLines: true})
	for range 2 {
		if got, err := r.ReadReply(); err != nil || string(got.Text) != text {
			t.Errorf("got %d of %d bytes: %v", len(got.Text), len(text), err)
		}
	}
}

func TestHeadersDoNotAllocate(t *testing.T) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := reader("*100000000\r\n$100000000\r\nab", Limits{Length: 1 << 30, Depth: 1}).ReadReply()
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; err == nil || used > 2*firstAllocation {
		t.Errorf("allocated %d bytes: %v", used, err)
	}
}

func TestBudget(t *testing.T) {
	check := func(read func(*Reader) (Reply, error), budget int, input, want string, wantErr error) {
		t.Helper()
		limits := small
		limits.Budget = &budget
		if got, err := read(reader(input, limits)); format(got) != want || !errors.Is(err, wantErr) {
			t.Errorf("%q: got %q, %v; want %q, %v", input, format(got), err, want, wantErr)
		}
	}
	const long = "$20\r\n0123456789abcdefghij\r\n"
	top := (*Reader).ReadReply
	check(top, 1000, long, "$0123456789abcdefghij", nil)
	check(top, 100, long, "$0123456789abcdef...4", nil)
	check((*Reader).ReadElement, 1000, long, "$0123456789abcdef...4", nil)
	check(top, 1000, "*2\r\n"+long+":1\r\n", "*[$0123456789abcdef...4][:1]", nil)
	check(top, 300, "*3\r\n:1\r\n:2\r\n:3\r\n", "*[:1][:2]...1", ErrTooLarge)
	check(top, 1000, "*1\r\n*1\r\n*1\r\n:1\r\n", "*[*[*...1]]", ErrTooLarge)
}

// TestRawStream reads a reply to SYNC, whose payload has no final CRLF.
func TestRawStream(t *testing.T) {
	r := reader("\n\n$5\r\nREDIS+next\r\n", small)
	r.SkipNewlines(func() {})
	line, _ := r.ReadLine()
	n, _ := BulkLen(line)
	payload, _ := io.ReadAll(io.LimitReader(r, n))
	if next, err := r.ReadReply(); string(payload) != "REDIS" || format(next) != "+next" {
		t.Errorf("got %q, then %q: %v", payload, format(next), err)
	}
}

// FuzzReadReply checks that a reply ends where resp.Len says, and that a budget is overdrawn by at
// most one value.
func FuzzReadReply(f *testing.F) {
	for input := range valid {
		f.Add(input, true)
	}
	f.Fuzz(func(t *testing.T, input string, budgeted bool) {
		limits, budget := small, 500
		if budgeted {
			limits.Budget = &budget
		}
		r := reader(input, limits)
		_, err := r.ReadReply()
		if budget < -replyCost-2*limits.Buffer {
			t.Errorf("the budget is %d", budget)
		}
		if err != nil || strings.Contains(input, "-0") { // resp.Len does not read -01 as null.
			return
		}
		rest, _ := io.ReadAll(r)
		if got, want := len(input)-len(rest), resp.Len([]byte(input)); got != want {
			t.Errorf("read %d bytes, want %d", got, want)
		}
	})
}
