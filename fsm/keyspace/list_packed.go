package keyspace

// Between commands, a short list is only its listpack in a slab, like a small hash. A List and its node
// would take more memory than the elements. Readers get a temporary List, and Modify makes a real one.
//
// Teaching every list operation both forms would save two short copies for each write, but double the code.

import (
	"github.com/quorate/quorate/fsm/listpack"
	"github.com/quorate/quorate/internal/scratch"
	"github.com/quorate/quorate/internal/slab"
)

// packedListBytes is the size up to which the saving is worth those copies.
const packedListBytes = 1 << 10

func (v *Value) isPackedList() bool { return v.kind == KindList && v.cap != 0 }

// listOfNode returns a list with one node, in one allocation.
func listOfNode(lp listpack.LP, shared bool) *List {
	both := new(struct {
		list  List
		nodes [1]listNode
	})
	count := lp.Len()
	both.nodes[0] = listNode{data: lp, count: uint32(count), shared: shared}
	both.list = List{nodes: nodeDeque{buf: both.nodes[:]}, count: count, bytes: len(lp)}
	return &both.list
}

// unpackList prepares a packed list for changes.
func (v *Value) unpackList() {
	const nextElement = 48
	v.become(NewListValue(listOfNode(append(scratch.Bytes(int(v.len)+nextElement), v.bytes()...), false)))
}

// packList moves a list to mem if it is short.
func (v *Value) packList(mem *slab.Arena) {
	l := v.List()
	if l.bytes > packedListBytes || l.nodes.len() != 1 || l.nodes.at(0).plain || v.Large() {
		return
	}
	if p := mem.Alloc(l.bytes); p != nil {
		v.moveTo(p, l.nodes.at(0).data)
	}
}
