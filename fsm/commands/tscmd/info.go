package tscmd

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/timeseries"
)

// info implements TS.INFO. Some clients read its fields by position.
func info(c *call.ReadCall) {
	const fields, debugFields = 14, 16
	debug, ok := flag(c, "ts.info", "DEBUG")
	if !ok {
		return
	}
	switch s := find(c); {
	case s == nil:
	case debug:
		c.Map(debugFields)
		writeInfo(c, s)
		c.Simple("keySelfName")
		c.Bulk(c.Args[1])
		c.Simple("Chunks")
		writeChunks(c, s)
	default:
		c.Map(fields)
		writeInfo(c, s)
	}
}

func writeNumber[T int | int64](c *call.ReadCall, name string, n T) {
	c.Simple(name)
	c.Int(int64(n))
}

func writeInfo(c *call.ReadCall, s *timeseries.Series) {
	config, links := s.Config(), liveLinks(c, c.Args[1], s)
	total, first := s.Count(0, timeseries.MaxTime)
	last, _ := s.Last()
	_, chunks := s.Chunks()
	writeNumber(c, "totalSamples", total)
	writeNumber(c, "memoryUsage", s.MemUsage())
	writeNumber(c, "firstTimestamp", first)
	writeNumber(c, "lastTimestamp", last.Time)
	writeNumber(c, "retentionTime", config.Retention)
	writeNumber(c, "chunkCount", chunks)
	writeNumber(c, "chunkSize", config.ChunkSize)
	if c.Simple("chunkType"); config.Uncompressed {
		c.Simple("uncompressed")
	} else {
		c.Simple("compressed")
	}
	c.Simple("duplicatePolicy")
	c.Simple(config.Policy.String())
	c.Simple("labels")
	timeseries.WriteLabels(c.Writer, config.Labels)
	writeLinks(c, links)
	writeNumber(c, "ignoreMaxTimeDiff", config.IgnoreTime)
	c.Simple("ignoreMaxValDiff")
	timeseries.WriteDouble(c.Writer, config.IgnoreValue)
}

// liveLinks returns the compaction rules that connect a series with others, except those known to
// have ended. A rule ends when the other series no longer records it, for example after a DEL.
func liveLinks(c *call.ReadCall, key []byte, s *timeseries.Series) timeseries.Links {
	l := s.LinksAt(key)
	if l.Source != nil {
		if source, known := peekLinked(c, l.Source); known && source.LinksAt(l.Source).RuleFor(key) < 0 {
			l.Source = nil
		}
	}
	l.Rules = slices.DeleteFunc(slices.Clone(l.Rules), func(r timeseries.Rule) bool {
		destination, known := peekLinked(c, r.Destination)
		return known && !destination.LinksAt(r.Destination).HasSource(key)
	})
	return l
}

func writeLinks(c *call.ReadCall, l timeseries.Links) {
	if c.Simple("sourceKey"); l.Source == nil {
		c.Null()
	} else {
		c.Bulk(l.Source)
	}
	c.Simple("rules")
	timeseries.WriteKeyed(c.Writer, len(l.Rules))
	for _, r := range l.Rules {
		timeseries.WriteEntry(c.Writer, string(r.Destination), 3)
		c.Int(r.Duration)
		c.Simple(strings.ToUpper(r.Aggregator.String()))
		c.Int(r.Align)
	}
}

func writeChunks(c *call.ReadCall, s *timeseries.Series) {
	chunks, n := s.Chunks()
	c.Array(n)
	for chunk := range chunks {
		c.Map(5)
		writeNumber(c, "startTimestamp", chunk.Start)
		writeNumber(c, "endTimestamp", chunk.End)
		writeNumber(c, "samples", chunk.Samples)
		writeNumber(c, "size", chunk.Bytes)
		c.Simple("bytesPerSample")
		timeseries.WriteDouble(c.Writer, float64(chunk.Bytes)/float64(max(chunk.Samples, 1)))
	}
}
