package regions

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/regions/roster"
)

// Regions replicate asynchronously. Tokens let a client wait until its writes have reached another
// region (REGIONS TOKEN, AWAIT and CONFIRM), where they arrive as deltas: changes to one slot each.
//
// A token covers all writes that one region had executed at some point, on any connection. It holds
// the log index of the last delta of each of that region's shards. Another region has reached the
// token when each of its shards has replicated that far from each of its source shards. A timestamp
// would instead require idle shards to keep advancing, and a wrong clock would prolong the wait.
//
// A position in a token names its region by Life, an incarnation that changes when the region
// recovers from lost writes. It names its shard by Since, which changes with the shard's slots.
//
// If the writer's slots have migrated since, the token no longer matches its shards. The waiting
// region then asks the writer for a new token, which covers at least the same writes.
//
// If a region executes some writes and forwards the rest to the primary region, its token has a
// part for each of the two. The primary region's part comes first, because releases up to 0.7.0
// wait only for the first part.

// longestAwait is the maximum timeout of REGIONS AWAIT and REGIONS CONFIRM.
const longestAwait = time.Minute

type token []pieces.Progress

// parts splits t into one token for each writing region.
func (t token) parts() (parts []token) {
	index := map[stamp.Life]int{}
	for _, p := range t {
		if i, known := index[p.Life]; known {
			parts[i] = append(parts[i], p)
		} else {
			index[p.Life] = len(parts)
			parts = append(parts, token{p})
		}
	}
	return parts
}

func databaseNumber(s *state) uint64 { return xxhash.Sum64String(s.Database) >> 36 }

// text encodes a token for clients and other regions, in URL-safe base64: a uvarint hash of the
// database's ID, followed by the positions (pieces.AppendProgress).
func (t token) text(s *state) string {
	return base64.RawURLEncoding.EncodeToString(pieces.AppendProgress(binary.AppendUvarint(nil, databaseNumber(s)), t))
}

func parseToken(s *state, text []byte) (token, error) {
	b, err := base64.RawURLEncoding.AppendDecode(nil, text)
	r := wire.Reader{Rest: b}
	database, t := r.Number(), pieces.ReadProgress(&r)
	if err != nil || r.Bad || len(r.Rest) > 0 || len(t) == 0 || database != databaseNumber(s) {
		return nil, errors.New("the token is not from this database")
	}
	return t, nil
}

// writerFor returns the region whose deltas carry m's writes: m itself if several regions write,
// and otherwise the primary region.
func writerFor(s *state, m *roster.Member) *roster.Member {
	if !s.Merges {
		return s.Member(s.Home)
	}
	return m
}

// token returns a token for the writes so far of this region's clients. Key patterns can assign
// keys to regions. The keys that match none are written by every region if s.All is set, and
// otherwise by the primary region (s.Home), whose writes the token must then cover too.
func (r *Regions) token(ctx context.Context, s *state) (token, error) {
	if s.All {
		return r.tokenOf(ctx, s, writerFor(s, s.Member(s.ID)))
	}
	t, err := r.tokenOf(ctx, s, s.Member(s.Home))
	if err != nil || !s.Merges || s.IsHome() {
		return t, err
	}
	own, err := r.tokenOf(ctx, s, s.Member(s.ID))
	return append(t, own...), err
}

// tokenOf asks each shard of region m for its position. It first lets the shard finish its pending
// cross-shard transactions, which are acknowledged before all their deltas exist.
func (r *Regions) tokenOf(ctx context.Context, s *state, m *roster.Member) (t token, err error) {
	ask := askLocal(r.opt.Server)
	if m.ID != s.ID {
		ask = r.links.at(m, s.Seeds)
	}
	err = ask.afterWriteBacks().all(ctx, pieces.AllSlots(), asking(pieces.Progressed, 0), func(a *pieces.Answer, _ pieces.Slots) error {
		t = append(t, pieces.Progress{Life: m.Life, Since: a.Since, Index: a.Last})
		return nil
	})
	return t, err
}

// await waits until this region has the writes that t covers, and reports whether it has. It checks
// at least once.
func (r *Regions) await(ctx context.Context, t token, within time.Duration) (bool, error) {
	deadline := time.Now().Add(within)
	for _, part := range t.parts() {
		if has, err := r.awaitPart(ctx, part, deadline); !has {
			return false, err
		}
	}
	return true, nil
}

// awaitPart is await for the writes of one region.
func (r *Regions) awaitPart(ctx context.Context, t token, deadline time.Time) (bool, error) {
	waiting, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	var renewed time.Time
	for b := backoff(time.Millisecond/2, pollFast); ; {
		s := r.membership.now()
		if !s.hasRegions() || s.Out || s.Living(t[0].Life) == nil {
			return false, errors.New("the token's region or this region was removed or restored, so the token's writes may be lost")
		}
		writer := writerFor(s, s.Living(t[0].Life))
		// A region that executes the writes itself has them already. A token is old, and must be
		// replaced, if another region has become the writer or if the writer's slots have migrated.
		has, old := writer.ID == s.ID && s.Takes(), writer.Life != t[0].Life
		if writer.ID != s.ID && !old {
			has, old = r.has(ctx, s, t)
		}
		if !has && old && writer.ID != s.ID && time.Since(renewed) > pollNormal && (s.Merges || s.Ready) {
			if newer, err := r.tokenOf(waiting, s, writer); err == nil { // A later iteration retries.
				t = newer
			}
			renewed = time.Now()
		}
		if has || !b.Sleep(waiting) {
			return has, nil
		}
	}
}

// has reports whether all local shards have reached t. old means that one of them replicates from a
// source shard that t does not list.
func (r *Regions) has(ctx context.Context, s *state, t token) (has, old bool) {
	all := true
	err := askLocal(r.opt.Server).all(ctx, pieces.AllSlots(), asking(pieces.Progressed, s.standing.View), func(a *pieces.Answer, _ pieces.Slots) error {
		its := slices.DeleteFunc(a.Progress, func(p pieces.Progress) bool { return p.Life != t[0].Life })
		all = all && len(its) > 0
		for _, p := range its {
			i := slices.IndexFunc(t, func(wanted pieces.Progress) bool { return wanted.Since == p.Since })
			far := i >= 0 && p.Index >= t[i].Index
			all, old = all && far, old || i < 0
		}
		return nil
	})
	return err == nil && all, old
}

// confirm takes a token, waits until wanted other regions have reached it or the time is up, and
// returns how many have.
func (r *Regions) confirm(ctx context.Context, s *state, wanted int, within time.Duration) (int, error) {
	t, err := r.token(ctx, s)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex
	have := 0
	for _, m := range s.Others() {
		wg.Go(func() { // Ends with ctx; waited for below.
			for b := backoff(time.Millisecond, pollNormal); !r.confirms(ctx, s, &m, t); {
				if !b.Sleep(ctx) {
					return
				}
			}
			mu.Lock()
			defer mu.Unlock()
			if have++; have >= wanted {
				cancel()
			}
		})
	}
	wg.Wait()
	return have, nil
}

// confirms reports whether region m reaches t within the short wait of serveAwait.
func (r *Regions) confirms(ctx context.Context, s *state, m *roster.Member, t token) bool {
	l, err := r.links.take(ctx, m, s.Seeds)
	if err != nil {
		return false
	}
	defer r.links.give(l)
	for _, part := range t.parts() { // Earlier releases need a call for each.
		if answer, err := l.call(ctx, callAwait, []byte(part.text(s))); err != nil || len(answer) == 0 {
			return false
		}
	}
	return true
}

// serveAwait implements callAwait. It waits up to a second for the token.
func (r *Regions) serveAwait(request []byte) ([]byte, error) {
	s := r.membership.now()
	if !s.hasRegions() {
		return nil, errNoRegions
	}
	t, err := parseToken(s, request)
	if err != nil {
		return nil, err
	}
	if has, err := r.await(r.ctx, t, time.Second); !has {
		return nil, err
	}
	return []byte{1}, nil
}
