package vector

// This file writes and parses the saved form of an index's HNSW graph, so that a restart need not
// link every vector again, which takes about a millisecond each. The graph's nodes are members, or
// tombstones if their vector has been removed.
//
// A graph file names nodes by the hash of their vector, because IDs change with a restart. It omits
// the vectors, which the caller already stores, and duplicates. All integers are little-endian.
//
//	header    "QVEC", then uint32 each: version, Type, Dim, Metric, M, EFConstruction
//	count     uint32: the number of nodes
//	per node  uint64: XXH3 of the vector, which also determines the node's level
//	          per layer, from the bottom: uint32 n, then n uint32 positions of nodes in the file
//	checksum  uint64: XXH3 of everything before it
//
// Tombstones are saved like members. Their links help to repair their neighbours after Load.

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/zeebo/xxh3"
)

const (
	fileMagic   = "QVEC"
	fileVersion = 1
)

var (
	// ErrClosed is returned by Save and Load if the index is closed before they finish.
	ErrClosed = errors.New("vector index is closed")

	errNoGraph = errors.New("vector index has no graph")
)

// Save writes the graph to w, without the vectors. It buffers its writes.
func (x *Index) Save(w io.Writer) error {
	return x.withGraph("save", func() error { return x.save(w) })
}

// withGraph runs a file operation while the memory is mapped.
func (x *Index) withGraph(operation string, run func() error) error {
	err := ErrClosed
	if x.graph == nil {
		err = errNoGraph
	} else if x.enter() {
		defer x.leave()
		err = run()
	}
	if err != nil {
		return fmt.Errorf("%s vector graph: %w", operation, err)
	}
	return nil
}

func (x *Index) save(w io.Writer) error {
	g, sum := x.graph, xxh3.New()
	ids, positions := g.nodesToSave()
	out := bufio.NewWriterSize(io.MultiWriter(w, sum), 64<<10)
	if _, err := out.Write(le.AppendUint32(g.header(), uint32(len(ids)))); err != nil {
		return err
	}
	var neighbours []ID
	for _, id := range ids {
		if x.closed.Load() {
			return ErrClosed
		}
		b := le.AppendUint64(out.AvailableBuffer(), g.node(id).hash)
		for layer := range g.level(id) + 1 {
			neighbours = g.appendNeighbours(neighbours[:0], id, layer)
			b = le.AppendUint32(b, uint32(len(neighbours)))
			for _, to := range neighbours {
				b = le.AppendUint32(b, positions[to])
			}
		}
		if _, err := out.Write(b); err != nil {
			return err
		}
	}
	if err := out.Flush(); err != nil {
		return err
	}
	_, err := w.Write(le.AppendUint64(nil, sum.Sum64()))
	return err
}

// nodesToSave returns the nodes in file order, and their positions by ID. Members come first, so
// that Load prefers them to tombstones with the same vector.
func (g *graph) nodesToSave() (ids []ID, positions []uint32) {
	for id := range g.all(linked) {
		if g.isMember(id) {
			ids = append(ids, id)
		}
	}
	ids = append(ids, g.tombstones...)
	if g.sweep.cursor != none { // afterwards they are unreachable, and may link to reused slots
		ids = append(ids, g.sweep.batch...)
	}
	positions = make([]uint32, g.slots.Load())
	for i, id := range ids {
		positions[id] = uint32(i)
	}
	return ids, positions
}

func (g *graph) header() []byte {
	b := []byte(fileMagic)
	for _, v := range []int{fileVersion, int(g.Type), g.Dim, int(g.Metric), g.M, g.EFConstruction} {
		b = le.AppendUint32(b, uint32(v))
	}
	return b
}

// A savedNode is a node of a graph file.
type savedNode struct {
	hash   uint64
	layers [][]uint32 // positions of the neighbours
}

// A decoder reads the fields of a file. After an error, it returns zeros.
type decoder struct {
	r   io.Reader
	buf []byte
	err error
}

// read returns n bytes that are valid until the next call.
func (d *decoder) read(n int) []byte {
	d.buf = append(d.buf[:0], make([]byte, n)...)
	if d.err == nil {
		_, d.err = io.ReadFull(d.r, d.buf)
	}
	if d.err == io.EOF {
		d.err = io.ErrUnexpectedEOF
	}
	if d.err != nil {
		clear(d.buf)
	}
	return d.buf
}

// readFile parses and validates a file. It allocates in proportion to the bytes that it has read,
// whatever count the file declares.
func (g *graph) readFile(r io.Reader) ([]savedNode, error) {
	sum, header := xxh3.New(), g.header()
	d := &decoder{r: io.TeeReader(bufio.NewReader(r), sum)}
	if got := d.read(len(header)); d.err == nil && !bytes.Equal(got, header) {
		return nil, fmt.Errorf("different format or parameters: header %x, expected %x", got, header)
	}
	var nodes []savedNode
	for left := le.Uint32(d.read(4)); left > 0 && d.err == nil; left-- {
		nodes = append(nodes, g.readNode(d))
	}
	want := sum.Sum64()
	got := le.Uint64(d.read(8))
	if d.err != nil {
		return nil, d.err
	}
	if got != want {
		return nil, fmt.Errorf("invalid checksum %016x: expected %016x", got, want)
	}
	return nodes, checkLinks(nodes)
}

func (g *graph) readNode(d *decoder) savedNode {
	n := savedNode{hash: le.Uint64(d.read(8))}
	n.layers = make([][]uint32, g.levelOf(n.hash)+1)
	for layer := range n.layers {
		count := le.Uint32(d.read(4))
		if limit := g.capacity(layer); count > uint32(limit) {
			d.err = fmt.Errorf("invalid link count %d: expected at most %d", count, limit)
			break
		}
		b := d.read(4 * int(count))
		n.layers[layer] = make([]uint32, count)
		for i := range n.layers[layer] {
			n.layers[layer][i] = le.Uint32(b[4*i:])
		}
	}
	return n
}

// checkLinks verifies that every link leads to another node of the same layer.
func checkLinks(nodes []savedNode) error {
	for from, n := range nodes {
		for layer, neighbours := range n.layers {
			for _, to := range neighbours {
				if to >= uint32(len(nodes)) || int(to) == from || layer >= len(nodes[to].layers) {
					return fmt.Errorf("invalid link from node %d to %d in layer %d", from, to, layer)
				}
			}
		}
	}
	return nil
}
