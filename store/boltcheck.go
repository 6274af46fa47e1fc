package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"

	"github.com/quorate/quorate/internal/descriptors"
)

// Bolt trusts the pages of its file: a damaged one makes it panic in a goroutine of its own, run in circles, or lose a
// bucket without a word. So their structure is checked before it opens the file. All numbers are little endian, and
// a page is
//
//	id 8, flags 2, count 2, overflow 4 (how many pages more it takes)
//	count elements of 16 bytes: branch: pos 4, key size 4, page 8; leaf: flags 4, pos 4, key size 4, value size 4
//	keys and values, pos bytes behind the beginning of their element
const (
	boltHead    = 16
	boltBranch  = 1
	boltLeaf    = 2
	boltBucket  = 1 // flag of a leaf's element whose value is a bucket: root page 8, sequence 8, and without a root its only page
	boltMetaLen = 64
)

// boltFile is a bolt file that is being checked.
type boltFile struct {
	file     *os.File
	pageSize int64
	pages    uint64 // in use, at the most
	seen     map[uint64]bool
}

// checkBolt returns an error if the structure of a bolt file is damaged. What isn't there, and what bolt finds by
// itself, is no error.
func checkBolt(path string) error {
	f, err := descriptors.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	b := &boltFile{file: f, pageSize: int64(os.Getpagesize()), seen: map[uint64]bool{}}
	var root, newest uint64
	for i := range int64(2) {
		meta := make([]byte, boltMetaLen)
		if _, err := f.ReadAt(meta, i*b.pageSize+boltHead); err != nil {
			return nil
		}
		sum := fnv.New64a()
		_, _ = sum.Write(meta[:56]) // never fails
		if tx := binary.LittleEndian.Uint64(meta[48:]); sum.Sum64() == binary.LittleEndian.Uint64(meta[56:]) && tx >= newest {
			newest, root, b.pages = tx, binary.LittleEndian.Uint64(meta[16:]), binary.LittleEndian.Uint64(meta[40:])
		}
	}
	if b.pages == 0 {
		return nil // neither is valid
	}
	if err := b.check(root, true); err != nil {
		return fmt.Errorf("%s is damaged: %w", path, err)
	}
	return nil
}

// check looks at a page and all below it. top says that it has the names of the buckets.
func (b *boltFile) check(id uint64, top bool) error {
	if id < 2 || id >= b.pages || b.seen[id] {
		return fmt.Errorf("page %d is at an invalid position", id)
	}
	b.seen[id] = true
	head := make([]byte, boltHead)
	if _, err := b.file.ReadAt(head, int64(id)*b.pageSize); err != nil {
		return fmt.Errorf("read page %d: %w", id, err)
	}
	more := uint64(binary.LittleEndian.Uint32(head[12:]))
	if binary.LittleEndian.Uint64(head) != id || id+more >= b.pages {
		return fmt.Errorf("page %d has the wrong page ID", id)
	}
	page := make([]byte, int64(more+1)*b.pageSize)
	if _, err := b.file.ReadAt(page, int64(id)*b.pageSize); err != nil {
		return fmt.Errorf("read page %d: %w", id, err)
	}
	if err := b.elements(page, top); err != nil {
		return fmt.Errorf("page %d: %w", id, err)
	}
	return nil
}

var errBoltElement = errors.New("an element is invalid")

func (b *boltFile) elements(page []byte, top bool) error {
	if len(page) < boltHead {
		return errBoltElement
	}
	flags, count := binary.LittleEndian.Uint16(page[8:]), int(binary.LittleEndian.Uint16(page[10:]))
	if flags != boltBranch && flags != boltLeaf || flags == boltBranch && count == 0 || boltHead+16*count > len(page) {
		return errBoltElement
	}
	var before []byte
	for i := range count {
		element := page[boltHead+16*i:]
		word := func(n int) int { return int(binary.LittleEndian.Uint32(element[4*n:])) }
		pos, keySize, valueSize := word(0), word(1), 0
		if flags == boltLeaf {
			pos, keySize, valueSize = word(1), word(2), word(3)
		}
		if pos < 16*(count-i) || pos+keySize+valueSize > len(element) {
			return errBoltElement
		}
		key, value := element[pos:pos+keySize], element[pos+keySize:pos+keySize+valueSize]
		if i > 0 && bytes.Compare(before, key) >= 0 {
			return errBoltElement
		}
		before = key
		var err error
		switch {
		case flags == boltBranch:
			err = b.check(binary.LittleEndian.Uint64(element[8:]), top)
		case top != (word(0) == boltBucket) || word(0) > boltBucket || top && string(key) != "conf" && string(key) != "logs":
			err = errBoltElement
		case top && len(value) < 16:
			err = errBoltElement
		case top && binary.LittleEndian.Uint64(value) != 0:
			err = b.check(binary.LittleEndian.Uint64(value), false)
		case top:
			err = b.elements(value[16:], false)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
