package cli

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/internal/retry"
)

// Scan prints the keys that match pattern, one per line, or all keys if pattern is "". It waits for
// o.Interval between SCAN calls.
func Scan(ctx context.Context, o Options, pattern string, out, said io.Writer) error {
	s := &session{Options: o, out: out, errors: said}
	defer s.close()
	if err := s.connect(ctx); err != nil {
		return err
	}
	for cursor := "0"; ; {
		args := []string{"SCAN", cursor}
		if pattern != "" {
			args = append(args, "MATCH", pattern)
		}
		v, err := s.conn.Do(args...)
		switch {
		case err != nil:
			return s.lost(err)
		case v.Kind == respclient.Error:
			return fmt.Errorf("ERROR: %s", v.Text)
		case len(v.Elems) != 2:
			return errors.New("Non ARRAY response from SCAN!")
		}
		var text []byte
		for _, key := range v.Elems[1].Elems {
			if s.Format == Typed {
				text = typed(text, key, "")
			} else {
				text = append(append(text, key.Text...), '\n')
			}
		}
		if _, err := out.Write(text); err != nil {
			return err
		}
		if cursor = string(v.Elems[0].Text); cursor == "0" {
			return nil
		}
		if !retry.Sleep(ctx, s.Interval) {
			return ctx.Err()
		}
	}
}
