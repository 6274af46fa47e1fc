package sketch

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file converts t-digests to and from Redis's RDB layout, so that they can move between the
// servers. A digest has centroids, each a mean with a weight, and recent observations that are not
// merged into them yet. Redis's layout has no place for the latter, so a supplement carries the
// exact state (the Image) for when Quorate reads the value back.

// WriteRedis implements RedisWriter. Redis stores only merged centroids.
func (t *TDigest) WriteRedis(w keyspace.ItemWriter) {
	nodes, lowest, highest := t.appendNodes(nil, 0), t.lowest, t.highest
	if t.Weight == 0 {
		lowest, highest = math.MaxFloat64, -math.MaxFloat64
	} else if t.Unmerged > 0 {
		nodes = t.compress(nodes)
	}
	w.Double(float64(t.Compression), lowest, highest)
	w.Unsigned(uint64(t.Capacity()), uint64(len(nodes)), 0, uint64(t.Compressions))
	w.Double(float64(t.Weight), 0)
	for _, c := range nodes {
		w.Double(c.mean)
	}
	for _, c := range nodes {
		w.Double(float64(c.weight))
	}
}

// ReadRedisTDigest reverses TDigest.WriteRedis.
func ReadRedisTDigest(r keyspace.ItemReader) (Sketch, error) {
	compression, lowest, highest := r.Double(), r.Double(), r.Double()
	capacity, merged, unmerged, compressions := r.Unsigned(), r.Unsigned(), r.Unsigned(), r.Unsigned()
	weight, unmergedWeight := r.Double(), r.Double()
	switch {
	case !isCount(compression) || merged > capacity || unmerged > 0 && !isCount(unmergedWeight):
		return nil, ErrInvalid
	case compression > MaxCompression || weight+unmergedWeight > maxWeight || unmerged > 1:
		return nil, errRedisLimit
	}
	t := NewTDigest(TDigestOptions{int64(compression)})
	if capacity != uint64(t.Capacity()) {
		return nil, ErrInvalid
	}
	for i := range int64(merged) { // Rounding may have moved a mean out of the range.
		t.setNode(i, centroid{mean: min(max(r.Double(), lowest), highest)})
	}
	for i := range int64(merged) {
		mean, n := t.node(i).mean, r.Double()
		if t.setNode(i, centroid{}); isCount(n) && n <= maxWeight {
			t.setNode(t.Merged, centroid{mean, int64(n)})
			t.Merged++
		} else if n != 0 {
			return nil, ErrInvalid
		}
	}
	if unmerged == 1 { // Redis neither merges nor stores a single observation, but it is the minimum.
		if merged > 0 || unmergedWeight > maxWeight {
			return nil, ErrInvalid
		}
		t.setNode(0, centroid{lowest, int64(unmergedWeight)})
		t.Unmerged = 1
	}
	if t.Compressions = int64(compressions); t.Merged+t.Unmerged > 0 {
		t.lowest, t.highest = positiveZero(lowest), positiveZero(highest)
	}
	return OpenTDigest(t.Image().Fields, []*paged.Array{t.nodes})
}

func isCount(f float64) bool { return f >= 1 && f == math.Floor(f) }

// Supplement returns the image without trailing zeros, because WriteRedis merges observations.
func (t *TDigest) Supplement() []byte {
	b := appendPacked(nil, t.Image().Fields)
	for part := range t.nodes.Parts() {
		b = append(b, part...)
	}
	return bytes.TrimRight(b, "\x00")
}

// Amend reverses Supplement.
func (t *TDigest) Amend(supplement []byte) error {
	fields, nodes := t.Image().Fields, &paged.Array{}
	n := binary.Size(fields)
	b := make([]byte, n+int(t.Bytes()))
	if copy(b, supplement) < len(supplement) || !parsePacked(b[:n], fields) {
		return ErrInvalid
	}
	nodes.Append(b[n:])
	exact, err := OpenTDigest(fields, []*paged.Array{nodes})
	if err == nil {
		*t = *exact.(*TDigest)
	}
	return err
}
