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
func (ks *Keyspace) unpackList(v *Value) {
	const nextElement = 48
	l, lp := ks.spareList, listpack.LP(v.bytes())
	if ks.spareList = nil; l == nil {
		l = listOfNode(append(scratch.Bytes(len(lp)+nextElement), lp...), false)
	} else {
		l.count, l.bytes = lp.Len(), len(lp)
		*l.nodes.at(0) = listNode{data: append(l.nodes.at(0).data[:0], lp...), count: uint32(l.count)}
	}
	v.become(NewListValue(l))
}

// packList moves a list to mem if it is short.
func (ks *Keyspace) packList(mem *slab.Arena, v *Value) {
	l := v.List()
	if l.bytes > packedListBytes || l.nodes.len() != 1 || l.nodes.at(0).plain || v.Large() {
		return
	}
	if p, node := mem.Alloc(l.bytes), l.nodes.at(0); p != nil {
		// An open snapshot may still refer to l.
		if v.moveTo(p, node.data); len(ks.hooks) == 0 && !node.shared && cap(node.data) <= packedListBytes {
			ks.spareList = l
		}
	}
}
