package timeseries

import (
	"bytes"
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
)

// appendValue appends the shortest text that parses to v.
func appendValue(dst []byte, v float64) []byte {
	switch size := math.Abs(v); {
	case math.IsInf(v, 0):
		return keyspace.AppendFloat(dst, v)
	case size >= 1e-6 && size < 1e21:
		return strconv.AppendFloat(dst, v, 'f', -1, 64)
	}
	return strconv.AppendFloat(dst, v, 'g', -1, 64)
}

// WriteDouble writes a number that is not the value of a sample.
func WriteDouble(w *resp.Writer, v float64) { w.Double(bytes.ToLower(appendValue(nil, v))) }

func writeRow(w *resp.Writer, t int64, values []float64) {
	w.Array(1 + len(values))
	w.Int(t)
	var buf [32]byte
	for _, v := range values {
		switch {
		case w.Proto != 3:
			w.Simple(string(appendValue(buf[:0], v)))
		case math.IsNaN(v):
			WriteDouble(w, v)
		default:
			w.Double(appendValue(buf[:0], v))
		}
	}
}

// Reply writes the reply of TS.RANGE.
func (r *Rows) Reply(w *resp.Writer) {
	w.Array(len(r.times))
	width := len(r.values) / max(len(r.times), 1)
	for i, t := range r.times {
		writeRow(w, t, r.values[i*width:][:width])
	}
}

// ReplyLast writes the reply of TS.GET.
func (s *Series) ReplyLast(w *resp.Writer) {
	if last, exists := s.Last(); exists {
		writeRow(w, last.Time, []float64{last.Value})
	} else {
		w.Array(0)
	}
}

// WriteKeyed starts n entries: a map in RESP3, and an array in RESP2.
func WriteKeyed(w *resp.Writer, n int) {
	if w.Proto == 3 {
		w.Map(n)
	} else {
		w.Array(n)
	}
}

// WriteEntry starts an entry of WriteKeyed, which n fields must follow.
func WriteEntry(w *resp.Writer, key string, n int) {
	if w.Proto == 3 {
		w.BulkString(key)
		w.Array(n)
	} else {
		w.Array(1 + n)
		w.BulkString(key)
	}
}

// WriteLabels writes labels. An empty value becomes null.
func WriteLabels(w *resp.Writer, labels []keyspace.Label) {
	WriteKeyed(w, len(labels))
	for _, l := range labels {
		if w.Proto != 3 {
			w.Array(2)
		}
		if w.BulkString(l.Name); l.Value == "" {
			w.Null()
		} else {
			w.BulkString(l.Value)
		}
	}
}
