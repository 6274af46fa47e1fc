package forward

import (
	"errors"
	"fmt"
	"testing"

	"github.com/quorate/quorate/fsm"
)

// A script can ask any number of different questions, and a dry run keeps all their answers.
func TestDryRunAnswersAreBounded(t *testing.T) {
	withPrimary(t, func(t *testing.T, _, primary *fakeNode) {
		h, err := primary.fw.shards.hold(nil)
		if err != nil {
			t.Fatal(err)
		}
		defer h.release()
		source := &copies{e: &allGroups{s: primary.fw.shards, u: unit("DBSIZE"), hold: h}, left: 4096, asked: map[string][]fsm.Answer{}}
		for i := 0; i < 100 && err == nil; i++ {
			_, err = source.Ask(&fsm.Question{Args: [][]byte{[]byte("KEYS"), fmt.Append(nil, i)}})
		}
		if !errors.Is(err, errBudget) || len(source.asked) == 0 {
			t.Errorf("got %v after %d answers, want %v", err, len(source.asked), errBudget)
		}
	})
}
