package sketch

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
)

// A count-min sketch (the CMS.* commands) estimates how often each item has occurred, in fixed
// memory. An item hashes to one counter in each row of a table, and the smallest is its estimate.
// The hash is either Redis's, or the one that Quorate used earlier.
//
// An increment raises the item's counter in every row. Raising only the smallest ones (conservative
// update) would lower the error, but a merge could then not subtract one sketch from another.
//
// Counters of different hashes cannot be added. A merge of such sketches keeps a table for each
// hash, and an estimate is the sum of both. Refusing the merge would break programs at an upgrade.

const counterBytes = 4

// CountMinOptions are the dimensions of a count-min sketch.
type CountMinOptions struct {
	Width, Depth int64
	RedisHash    bool // See hash_redis.go.
}

// CountMinFor returns the dimensions at which an estimate exceeds the true count by more than
// errorRate times the total with at most the given probability. Both must be between 0 and 1.
func CountMinFor(errorRate, probability float64) CountMinOptions {
	_, exponent := math.Frexp(probability)
	return CountMinOptions{Width: int64(min(math.Ceil(2/errorRate), MaxBytes)), Depth: min(int64(1-exponent), MaxDepth)}
}

// Bytes returns the size of a sketch, or some number above MaxBytes if it is too large.
func (o CountMinOptions) Bytes() int64 { return min(o.Width, MaxBytes) * o.Depth * counterBytes }

// CountMin is a count-min sketch (Cormode and Muthukrishnan, 2005) with 32-bit counters.
type CountMin struct {
	CountMinOptions
	counters *paged.Array
	older    *paged.Array // The table for the earlier hash after such a merge, or nil.
	total    int64
}

// NewCountMin returns an empty sketch. o.Bytes must not exceed MaxBytes.
func NewCountMin(o CountMinOptions) *CountMin {
	return &CountMin{CountMinOptions: o, counters: paged.New(o.Bytes())}
}

// Total returns the sum of all increments.
func (s *CountMin) Total() int64 { return s.total }

// Cost returns the steps of a lookup.
func (s *CountMin) Cost() int64 { return s.Depth * randomAccessCost(s.Bytes()) }

// Count returns an upper bound on the sum of an item's increments.
func (s *CountMin) Count(item []byte) int64 {
	n := s.count(s.counters, hashRows(item, s.RedisHash))
	if s.older != nil {
		n = min(n+s.count(s.older, hashRows(item, false)), math.MaxUint32)
	}
	return n
}

func (s *CountMin) count(table *paged.Array, h rowHash) int64 {
	least := uint32(math.MaxUint32)
	for row := range s.Depth {
		least = min(least, table.Uint32(h.cell(row, s.Width)))
	}
	return int64(least)
}

// Add increases an item's count by n, which must not be negative, and returns the new estimate.
func (s *CountMin) Add(item []byte, n int64) (int64, error) {
	count := s.Count(item)
	if n > math.MaxUint32-count || n > math.MaxInt64-s.total {
		return 0, ErrOverflow
	}
	s.AddSaturating(item, n)
	return count + n, nil
}

// AddSaturating is like Add, but the counters and the total stop at their highest values.
func (s *CountMin) AddSaturating(item []byte, n int64) {
	h := hashRows(item, s.RedisHash)
	for row := range s.Depth {
		i := h.cell(row, s.Width)
		s.counters.SetUint32(i, uint32(min(uint64(s.counters.Uint32(i))+uint64(n), math.MaxUint32)))
	}
	s.total += min(n, math.MaxInt64-s.total)
}

// Merge replaces the counts with the weighted sum of the sources, which must have the dimensions of
// s and may include it.
func (s *CountMin) Merge(sources []*CountMin, weights []int64) error {
	total, ok := mergedTotal(sources, weights)
	if !ok {
		return ErrOverflow
	}
	own, ownOK := mergeTables(sources, weights, false)
	redis, redisOK := mergeTables(sources, weights, true)
	switch {
	case !ownOK || !redisOK || own != nil && redis != nil && s.Bytes() > MaxBytes/2:
		return ErrOverflow
	case redis != nil:
		s.counters, s.older, s.RedisHash = redis, own, true
	case own != nil:
		s.counters, s.older, s.RedisHash = own, nil, false
	default:
		s.counters, s.older, s.RedisHash = paged.New(s.Bytes()), nil, slices.ContainsFunc(sources, (*CountMin).hashesAsRedis)
	}
	s.total = total
	return nil
}

func (s *CountMin) hashesAsRedis() bool { return s.RedisHash }

// mergeTables returns the weighted sum of the tables for one hash, or nil if all its counters are
// zero.
func mergeTables(sources []*CountMin, weights []int64, redis bool) (_ *paged.Array, ok bool) {
	tables, size := make([]*paged.Array, len(sources)), int64(0)
	for i, s := range sources {
		if tables[i] = s.older; s.RedisHash == redis {
			tables[i] = s.counters
		}
		if tables[i] != nil {
			size = s.Bytes()
		}
	}
	sum, empty := paged.New(size), true
	for offset := int64(0); offset < size; offset += paged.PageSize {
		page := sum.Edit(offset)
		if !mergePage(page, offset, tables, weights) {
			return nil, false
		}
		empty = empty && slices.Max(page) == 0
	}
	if empty {
		return nil, true
	}
	return sum, true
}

// mergedTotal also checks that the weights are so small that no sum of counters exceeds 64 bits.
func mergedTotal(sources []*CountMin, weights []int64) (total int64, ok bool) {
	weightLeft, totalLeft := int64(math.MaxInt32), int64(math.MaxInt64)
	for i, w := range weights {
		size := max(w, -w)
		if w < -weightLeft || w > weightLeft || w != 0 && sources[i].total > totalLeft/size {
			return 0, false
		}
		weightLeft -= size
		totalLeft -= size * sources[i].total
		total += w * sources[i].total
	}
	return total, total >= 0
}

func mergePage(dst []byte, offset int64, tables []*paged.Array, weights []int64) bool {
	var buf [paged.PageSize / counterBytes]int64
	sums := buf[:len(dst)/counterBytes]
	for i, w := range weights {
		if tables[i] == nil {
			continue
		}
		page := tables[i].View(offset)
		for j := range sums {
			sums[j] += w * int64(binary.LittleEndian.Uint32(page[j*counterBytes:]))
		}
	}
	for j, sum := range sums {
		if sum < 0 || sum > math.MaxUint32 {
			return false
		}
		binary.LittleEndian.PutUint32(dst[j*counterBytes:], uint32(sum))
	}
	return true
}

// Clone implements Sketch.
func (s *CountMin) Clone() Sketch {
	clone := *s
	if clone.counters = s.counters.Clone(); s.older != nil {
		clone.older = s.older.Clone()
	}
	return &clone
}

// MemUsage implements Sketch.
func (s *CountMin) MemUsage() int64 {
	if s.older != nil {
		return baseCost + 2*paged.MemUsage(s.Bytes())
	}
	return baseCost + paged.MemUsage(s.Bytes())
}

// Image implements Sketch.
func (s *CountMin) Image() Image {
	m := Image{marked([]uint64{uint64(s.Width), uint64(s.Depth), uint64(s.total)}, s.RedisHash), []Section{s.counters}}
	if s.older != nil {
		m.Sections = append(m.Sections, s.older)
	}
	return m
}

// OpenCountMin reverses CountMin.Image.
func OpenCountMin(fields []uint64, sections []*paged.Array) (Sketch, error) {
	r, s := fieldReader{rest: fields}, &CountMin{}
	s.Width, s.Depth, s.total = r.integer(1, MaxBytes), r.integer(1, MaxDepth), r.integer(0, math.MaxInt64)
	if s.RedisHash = r.mark(); s.RedisHash && len(sections) == 2 && sections[1].Len() == s.Bytes() {
		s.older, sections = sections[1], sections[:1]
	}
	if !r.valid() || len(sections) != 1 || sections[0].Len() != s.Bytes() {
		return nil, ErrInvalid
	}
	s.counters = sections[0]
	return s, nil
}
