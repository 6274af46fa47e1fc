package staging_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/internal/staging"
)

// script lists the requests that a client expects, each as "name" or "name=result".
type script struct {
	t     *testing.T
	steps []string
}

func (s *script) next(request string) error {
	if len(s.steps) == 0 || !strings.HasPrefix(s.steps[0], request) {
		s.t.Fatalf("got %s, want %v", request, s.steps)
	}
	_, result, fails := strings.Cut(s.steps[0], "=")
	if s.steps = s.steps[1:]; fails {
		return errors.New(result)
	}
	return nil
}

func (s *script) Stage(context.Context, uint64) error { return s.next("stage") }

func (s *script) Commit(context.Context) error { return s.next("commit") }

func (s *script) Moved(err error) bool { return err.Error() == "moved" }

func (s *script) Abort(context.Context) ([]staging.Status, error) {
	err := s.next("abort")
	if err != nil && err.Error() == "committed" {
		return []staging.Status{{}, {Phase: staging.Loading}}, err
	}
	return nil, err
}

func TestReplace(t *testing.T) {
	for steps, want := range map[string]string{
		"stage commit": "new",
		"stage=moved stage commit=moved abort stage commit": "new",
		"stage commit=lost abort=committed":                 "new",
		"stage commit=moved abort=committed":                "new",
		"stage=full abort=lost":                             "old",
		"stage commit=full abort":                           "old",
		strings.Repeat("stage=moved ", 50) + "abort":        "old",
		"stage commit=lost abort=lost":                      "either",
		"stage commit=moved abort=lost":                     "either",
	} {
		synctest.Test(t, func(t *testing.T) {
			s, got := &script{t, strings.Fields(steps)}, "new"
			if known, err := staging.Replace(t.Context(), s); !known {
				got = "either"
			} else if err != nil {
				got = "old"
			}
			if got != want || len(s.steps) > 0 {
				t.Errorf("%s: the data is %s, want %s; requests not sent: %v", steps, got, want, s.steps)
			}
		})
	}
}
