package vector

import (
	"fmt"
	"strings"
)

// Metric is a distance function. A smaller distance means more similar vectors.
type Metric uint8

// The supported metrics. Their values are part of the graph file format.
const (
	L2     Metric = iota // squared Euclidean distance
	IP                   // 1 minus the dot product
	Cosine               // 1 minus the cosine of the angle, or 1 if either vector is zero

	// Hamming counts differing bits. It needs Uint8 and a PaddedDim. ParseMetric does not accept it.
	Hamming
)

var metricNames = []string{"L2", "IP", "COSINE", "HAMMING"}

// String returns the name of the metric in upper case.
func (m Metric) String() string { return metricNames[m] }

// ParseMetric returns the metric with the given name, ignoring case.
func ParseMetric(name string) (Metric, bool) { return parseName[Metric](metricNames[:Hamming], name) }

func parseName[T ~uint8](names []string, name string) (T, bool) {
	for i, known := range names {
		if len(name) == len(known) && strings.EqualFold(name, known) {
			return T(i), true
		}
	}
	return 0, false
}

// Params describes an index. The caller validates the ranges.
type Params struct {
	Type   Type
	Dim    int // elements per vector, 1 to 32768; up to 65536 for Cosine, except with Uint8
	Metric Metric
	Graph  bool // maintain an HNSW graph; if false, M and EFConstruction are ignored
	Shared bool // Add retains its argument, which must never change, instead of copying it

	M              int // links per node and layer, 2 to 512; the bottom layer has twice as many
	EFConstruction int // candidates considered when linking a vector, 1 to 4096
}

// Check returns an error unless blob consists of Dim finite little-endian elements.
func (p Params) Check(blob []byte) error {
	if len(blob) != p.blobBytes() {
		return fmt.Errorf("invalid vector of %d bytes: expected %d bytes for %d elements of type %s",
			len(blob), p.blobBytes(), p.Dim, p.Type)
	}
	if i := p.Type.firstNonFinite(blob); i >= 0 {
		return fmt.Errorf("invalid vector element %v at position %d: expected a finite number",
			p.Type.element(blob, i), i)
	}
	return nil
}

func (p Params) blobBytes() int { return p.Dim * p.Type.Size() }
