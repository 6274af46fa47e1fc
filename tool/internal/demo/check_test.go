package demo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
)

// stored returns a reader for a node that has all the writes, except for the given differences.
func stored(writes []write, differences map[string]any) reader {
	data := map[string]any{}
	for _, w := range writes {
		data[w.key] = w.value
	}
	maps.Copy(data, differences)
	return func(_ context.Context, keys []string) (values []any, _ error) {
		for _, key := range keys {
			values = append(values, data[key])
		}
		return values, nil
	}
}

func TestCheck(t *testing.T) {
	var writes []write
	for i := range 2*batchSize + 1 {
		writes = append(writes, write{"k" + strconv.Itoa(i), "v" + strconv.Itoa(i)})
	}
	last := writes[len(writes)-1].key
	for name, c := range map[string]struct {
		nodes [nodeCount]map[string]any
		want  string
	}{
		"nothing lost": {want: "[]"},
		"missing on one node": {
			[nodeCount]map[string]any{2: {last: nil}}, "[" + last + " is missing on node 3]",
		},
		"missing on every node": {
			[nodeCount]map[string]any{{"k0": nil}, {"k0": nil}, {"k0": nil}}, "[k0 is missing on node 1]",
		},
		"wrong value": {
			[nodeCount]map[string]any{1: {"k7": "v8"}}, `[k7 is "v8" on node 2, but was set to "v7"]`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var readers []reader
			for _, differences := range c.nodes {
				readers = append(readers, stored(writes, differences))
			}
			losses, err := check(t.Context(), writes, readers)
			if got := fmt.Sprint(losses); err != nil || got != c.want {
				t.Fatalf("got %s, %v; want %s", got, err, c.want)
			}
			var out strings.Builder
			err = report(newDisplay(&out, nil), progress{acknowledged: len(writes)}, losses)
			if (err != nil) != (len(losses) > 0) {
				t.Errorf("report returned %v for %d losses", err, len(losses))
			}
			if !strings.Contains(out.String(), fmt.Sprintf("Lost writes:            %d\n", len(losses))) {
				t.Errorf("wrong count in:\n%s", &out)
			}
		})
	}
}

// TestCheckWithoutAnswer checks that writes that could not be read do not count as verified.
func TestCheckWithoutAnswer(t *testing.T) {
	for _, readErr := range []error{nil, errors.New("connection refused")} {
		read := func(context.Context, []string) ([]any, error) { return nil, readErr }
		if _, err := check(t.Context(), []write{{"k", "v"}}, []reader{read}); err == nil {
			t.Errorf("no error after a read that returned no values and %v", readErr)
		}
	}
}
