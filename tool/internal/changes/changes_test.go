package changes

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/tool/backup"
)

func array(elems ...respclient.Reply) respclient.Reply { return respclient.Reply{Elems: elems} }

func text(s string) respclient.Reply { return respclient.Reply{Text: []byte(s)} }

func words(s string) (r respclient.Reply) {
	for word := range strings.FieldsSeq(s) {
		r.Elems = append(r.Elems, text(word))
	}
	return r
}

// scripted is a server whose capture "s" has the head 5-10. It answers XREAD by the requested ID,
// with an error or with entries of the form ID:op.
func scripted(reads map[string]string) *server {
	send := func(_ context.Context, _ time.Duration, args ...string) (r respclient.Reply, err error) {
		switch script := reads[args[len(args)-1]]; {
		case args[1] == "LIST":
			return array(words("name s")), nil
		case args[1] == "HEAD":
			return text("5-10"), nil
		case script == "":
			return r, nil
		case script[0] == '-':
			return r, &backup.Refusal{Text: script[1:]}
		default:
			for e := range strings.FieldsSeq(script) {
				id, op, _ := strings.Cut(e, ":")
				r.Elems = append(r.Elems, array(text(id), words("expires 0 left 0 op "+op)))
			}
			return array(array(text("s"), r)), nil
		}
	}
	return &server{send: send, limit: time.Minute, warnings: io.Discard}
}

func TestRange(t *testing.T) {
	reads := map[string]string{
		"0": "5-8:put 5-9:put", "5-9": "5-10:put 5-11:put", "5-10": "5-11:put", "5-11": "-CLUSTERDOWN",
		"9-9": "5-9:reset", "1-1": "6-20:reset 6-21:put", "6": "6-21:put", "6-21": "-WRONGTYPE",
	}
	check := func(name, after string, untilHead bool, wantIDs, wantError string) {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			err := run(t.Context(), Options{Stream: "s", After: after, UntilHead: untilHead}, scripted(reads), &out)
			ids := strings.Join(regexp.MustCompile(`\d+-\d+`).FindAllString(out.String(), -1), " ")
			if ids != wantIDs || !strings.Contains(fmt.Sprint(err), wantError) {
				t.Errorf("%s: got %q, %v, want %q, %s", name, ids, err, wantIDs, wantError)
			}
		})
	}
	check("up to the head", "0", true, "5-8 5-9 5-10", "<nil>")
	check("at the head", "5-10", true, "", "<nil>")
	check("time after the head", "6", true, "", "<nil>")
	check("time after all entries", "7", true, "", "<nil>")
	check("unknown ID", "9-9", true, "5-9 5-10", "<nil>")
	check("trimmed beyond the head", "1-1", true, "6-20", "<nil>")
	check("outage", "$", false, "5-11", "pass --after 5-11")
	check("replaced by another key", "6", false, "6-21", "dropped")
}

func TestValidStart(t *testing.T) {
	for start, want := range map[string]bool{
		"0": true, "$": true, "1-2": true,
		"": false, "1-": false, "-1": false, "1-2-3": false, "+": false, "18446744073709551616": false,
	} {
		if got := ValidStart(start); got != want {
			t.Errorf("%q: got %v", start, got)
		}
	}
}
