package timeseries

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file reads and writes a chunk of samples in Redis's RDB encoding, so that time series can
// move between Redis and Quorate, which has its own encoding (redis.go). A chunk is either raw,
// with 16 bytes per sample, or compressed.
//
// Redis compresses chunks as in the Gorilla paper (Pelkonen et al., 2015), and fills each byte from
// its lowest bit. It stores the encoder's state, from which it continues after loading. The first
// sample is in the chunk's header. Each later one has two parts:
//
//   - The time, as the change of the interval between samples. Up to six ones select its width, and
//     a zero ends them if there are fewer than six.
//   - The value, XORed with the previous one. A zero bit means that they are equal. Otherwise, only
//     the bits between the leading and the trailing zeros (the window) are stored. A second bit
//     tells whether the previous window still applies, or a new one comes first: 5 bits for the
//     leading zeros, and 6 for its length minus one.

// gorillaWidths are the bits of a change of the interval, by the number of ones that precede it.
var gorillaWidths = [...]int{0, 5, 8, 11, 15, 32, 64}

const (
	rawSampleBytes = 16
	noWindow       = 32 // The leading and the trailing zeros before the first change of the value.
)

// gorilla is the state of the encoder or the decoder.
type gorilla struct {
	data              []byte
	at                uint64 // In bits.
	time, interval    int64
	value             uint64
	leading, trailing int
}

func (g *gorilla) write(v uint64, n int) {
	for n > 0 {
		used := int(g.at % 8)
		if used == 0 {
			g.data = append(g.data, 0)
		}
		k := min(n, 8-used)
		g.data[len(g.data)-1] |= byte(v&(1<<k-1)) << used
		v, n, g.at = v>>k, n-k, g.at+uint64(k)
	}
}

// read returns zeros past the end.
func (g *gorilla) read(n int) uint64 {
	var b [9]byte
	copy(b[:], g.data[min(g.at/8, uint64(len(g.data))):])
	v := binary.LittleEndian.Uint64(b[:])>>(g.at%8) | uint64(b[8])<<(64-g.at%8)
	g.at += uint64(n)
	return v & (1<<n - 1)
}

func signExtend(v int64, width int) int64 { return v << (64 - width) >> (64 - width) }

// encode appends a sample. It reuses the previous window if the value fits, and that wastes fewer
// bits than the 5+6 that describe a new one.
func (g *gorilla) encode(s Sample) {
	change, ones := s.Time-g.time-g.interval, 0
	for signExtend(change, gorillaWidths[ones]) != change {
		ones++
	}
	g.write(1<<ones-1, min(ones+1, len(gorillaWidths)-1))
	g.write(uint64(change), gorillaWidths[ones])

	x := math.Float64bits(s.Value) ^ g.value
	g.time, g.interval, g.value = s.Time, s.Time-g.time, g.value^x
	switch leading, trailing := min(bits.LeadingZeros64(x), 31), bits.TrailingZeros64(x); {
	case x == 0:
		g.write(0, 1)
		return
	case leading >= g.leading && trailing >= g.trailing && leading+trailing < g.leading+g.trailing+5+6:
		g.write(0b01, 2)
	default:
		g.leading, g.trailing = leading, trailing
		g.write(0b11, 2)
		g.write(uint64(leading), 5)
		g.write(uint64(63-leading-trailing), 6)
	}
	g.write(x>>g.trailing, 64-g.leading-g.trailing)
}

// advance decodes the next sample, and reports whether it is well-formed.
func (g *gorilla) advance() bool {
	ones := 0
	for ones < len(gorillaWidths)-1 && g.read(1) == 1 {
		ones++
	}
	g.interval += signExtend(int64(g.read(gorillaWidths[ones])), gorillaWidths[ones])
	if g.time += g.interval; g.read(1) == 1 {
		if g.read(1) == 1 {
			g.leading = int(g.read(5))
			if g.trailing = 63 - g.leading - int(g.read(6)); g.trailing < 0 {
				return false
			}
		}
		g.value ^= g.read(64-g.leading-g.trailing) << g.trailing
	}
	return g.at <= 8*uint64(len(g.data))
}

// writeRedisChunk writes samples, of which there may be none. Redis extends or follows a full
// chunk, so there is no need to pad it to CHUNK_SIZE.
func writeRedisChunk(w keyspace.ItemWriter, samples []Sample, raw bool) {
	var first Sample
	if len(samples) > 0 {
		first = samples[0]
	}
	g := gorilla{time: first.Time, value: math.Float64bits(first.Value), leading: noWindow, trailing: noWindow}
	for i, s := range samples {
		if raw {
			g.write(uint64(s.Time), 64)
			g.write(math.Float64bits(s.Value), 64)
		} else if i > 0 {
			g.encode(s)
		}
	}
	count, size := uint64(len(samples)), max((len(g.data)/rawSampleBytes+1)*rawSampleBytes, minChunkSize)
	if raw {
		w.Unsigned(uint64(first.Time), count, uint64(size))
	} else {
		w.Unsigned(uint64(size), count, g.at, math.Float64bits(first.Value), uint64(first.Time),
			uint64(g.time), uint64(g.interval), g.value, uint64(g.leading), uint64(g.trailing))
	}
	w.Bytes(append(g.data, make([]byte, size-len(g.data))...))
}

// readRawChunk passes the samples of an uncompressed chunk to add. writeRedisChunk shows the
// fields.
func readRawChunk(r keyspace.ItemReader, add func(Sample) error) (err error) {
	_, count, _, g := r.Unsigned(), r.Unsigned(), r.Unsigned(), gorilla{data: r.Bytes()}
	if count > uint64(len(g.data)/rawSampleBytes) {
		return errMalformed
	}
	for ; count > 0 && err == nil; count-- {
		err = add(Sample{int64(g.read(64)), math.Float64frombits(g.read(64))})
	}
	return err
}

// readGorillaChunk is like readRawChunk, for a compressed chunk.
func readGorillaChunk(r keyspace.ItemReader, add func(Sample) error) error {
	_, count, _ := r.Unsigned(), r.Unsigned(), r.Unsigned()
	g := gorilla{value: r.Unsigned(), time: int64(r.Unsigned()), leading: noWindow, trailing: noWindow}
	last := int64(r.Unsigned())
	for range 4 { // The rest of the encoder's state follows from the samples.
		r.Unsigned()
	}
	g.data = r.Bytes()
	for i := range count {
		if i > 0 && !g.advance() || i == count-1 && g.time != last {
			return errMalformed
		}
		if err := add(Sample{g.time, math.Float64frombits(g.value)}); err != nil {
			return err
		}
	}
	return nil
}
