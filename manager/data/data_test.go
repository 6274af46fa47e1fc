package data

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/glob"
	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/manager/state"
)

// TestEscape checks that any bytes become printable text, which a command line turns back into them.
func TestEscape(t *testing.T) {
	pieces := []string{"a", "é", `\`, `"`, "x41", "n", "\x00", "\xff", "\xe2\x80", "\u202e", "\ufffd", "\r\n", "\t", " ", "'"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		raw := ""
		for range random.IntN(8) {
			raw += pieces[random.IntN(len(pieces))]
		}
		text := escape(raw)
		words, err := config.Split(`"` + strings.ReplaceAll(text, `"`, `\"`) + `"`)
		if err != nil || words[0] != raw || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Fatalf("%q is shown as %s, and read as %q: %v", raw, text, words, err)
		}
		if raw != "" && !glob.Match([]byte(unescapePattern(text)), []byte(raw), false) {
			t.Fatalf("the pattern %s does not match %q", text, raw)
		}
	}
}

func TestRepliesAreBounded(t *testing.T) {
	long := fmt.Sprintf("$%d\r\n%s\r\n", maxString+7, strings.Repeat("x", maxString+7))
	read := func(input string) (reply, error) {
		budget := 4 * maxString
		return received(respclient.NewReader(strings.NewReader(input), replyLimits(&budget)).ReadReply())
	}
	if r, err := read("*2\r\n" + long + ":5\r\n"); err != nil || r.item(0).omitted != 7 || r.item(1).text != "5" {
		t.Errorf("a long string: %d bytes omitted, followed by %q: %v", r.item(0).omitted, r.item(1).text, err)
	}
	for name, input := range map[string]string{
		"many strings":  "*100\r\n" + strings.Repeat(long, 100),
		"many integers": "*2000000000\r\n" + strings.Repeat(":1\r\n", 100000),
		"deep arrays":   strings.Repeat("*1\r\n", 1000),
	} {
		if r, err := read(input); !errors.Is(err, respclient.ErrTooLarge) || len(r.items) == 0 || len(r.items) > 3000 {
			t.Errorf("%s: %d items, %v", name, len(r.items), err)
		}
	}
	for _, input := range []string{"", "\r\n", "?1\r\n", "$x\r\n", "$9223372036854775807\r\n", "$5\r\nab", "*1\r\n"} {
		if _, err := read(input); err == nil {
			t.Errorf("%q is accepted", input)
		}
	}
}

func TestLimitTimeout(t *testing.T) {
	for line, want := range map[string]string{
		"BLPOP a b 0":                          "BLPOP a b 5",
		"BLPOP a 0.5":                          "BLPOP a 0.5",
		"BLMPOP 600 1 a LEFT":                  "BLMPOP 5 1 a LEFT",
		"BLMPOP":                               "BLMPOP",
		"WAIT 9 0":                             "WAIT 9 5000",
		"XREAD block 0 STREAMS a 0":            "XREAD block 5000 STREAMS a 0",
		"XREAD STREAMS block 0":                "XREAD STREAMS block 0",
		"XREADGROUP GROUP block 0 STREAMS a 0": "XREADGROUP GROUP block 0 STREAMS a 0",
		"XREADGROUP GROUP streams c BLOCK 0 NOACK": "XREADGROUP GROUP streams c BLOCK 5000 NOACK",
		"LEASE ACQUIRE a me 9000":                  "LEASE ACQUIRE a me 9000",
		"LEASE ACQUIRE a me 9000 WAIT 0":           "LEASE ACQUIRE a me 9000 WAIT 5000",
		"SET a 0":                                  "SET a 0",
	} {
		args := strings.Fields(line)
		limited := (&command{name: strings.Replace(args[0], "LEASE", "LEASE ACQUIRE", 1), args: args}).limitTimeout()
		if got := strings.Join(args, " "); got != want || limited != (want != line) {
			t.Errorf("%s becomes %s, limited: %t", line, got, limited)
		}
	}
}

// TestRedirectsStayInside checks that no reply can send the caller's credentials to another server.
func TestRedirectsStayInside(t *testing.T) {
	member := &state.Member{Machine: 1}
	c := &client{
		state:    &state.State{Machines: map[int]*state.Machine{1: {Address: "::1"}}},
		database: &state.Database{Wanted: state.Wanted{Cluster: true, Port: 12000}, Members: []*state.Member{member}},
	}
	for text, want := range map[string]*state.Member{"MOVED 1 ::1:12000": member, "ASK 1 [::1]:12000": member, "MOVED 1 ::1:9444": nil, "MOVED ": nil} {
		if got := c.redirect(reply{kind: typeError, text: text}); got != want {
			t.Errorf("%s leads to %v", text, got)
		}
	}
}

func TestKeyFilter(t *testing.T) {
	for rules, want := range map[string]string{
		"~*":                           "[ a:1 b:1 c:1]",
		"ALLKEYS":                      "[ a:1 b:1 c:1]",
		"+@all,&x~*":                   "[]",
		"%R~a:*,%W~b:*,%rw~c:?":        "[a:1 c:1]",
		"~a:*,(+get ~b:*),(&x +@read)": "[a:1 b:1]",
		`(+get "~b:*")`:                "[ a:1 b:1 c:1]",
	} {
		var allowed []string
		for _, key := range []string{"", "a:1", "b:1", "c:1"} {
			if newKeyFilter(strings.Split(rules, ",")).allows(key) {
				allowed = append(allowed, key)
			}
		}
		if got := fmt.Sprint(allowed); got != want {
			t.Errorf("%s allows %s, want %s", rules, got, want)
		}
	}
}

func TestMayWrite(t *testing.T) {
	known := map[string]*commandInfo{"DEL": {writes: true}, "CLIENT ID": {}}
	for rules, want := range map[string]bool{
		"+@read,+client|id,~*": false,
		"+@all,-@write,~*":     false,
		"+@all,%R~*":           false,
		"+@read,~*,(+@all &*)": false,
		"+@read,+del,~a":       true,
		"allcommands,allkeys":  true,
		"+@read,(+@hash %W~a)": true,
	} {
		if got := mayWrite(strings.Split(rules, ","), known); got != want {
			t.Errorf("%s: got %v, want %v", rules, got, want)
		}
	}
}
