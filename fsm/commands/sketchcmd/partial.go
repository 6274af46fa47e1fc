package sketchcmd

import (
	"errors"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
)

// A large sketch, such as a Bloom filter, is restored by a series of LOADCHUNK commands. This file
// has the value that its key holds in the meantime.
//
// Commands refuse a value until LOADCHUNK has delivered all of it. Creating an empty filter and
// filling it in would be simpler, but a lost chunk would then cause false negatives without an
// error.

// partial is a sketch of which the header and the beginning of the body have arrived. It allocates
// only what has arrived, whatever the header claims.
type partial struct {
	fields, sizes []uint64
	sections      []*paged.Array // All but the last are complete.
	loaded, total int64          // Bytes of the body.
}

func newPartial(header []byte) (*partial, error) {
	fields, sizes, ok := decodeHeader(header)
	if !ok {
		return nil, sketch.ErrInvalid
	}
	p := &partial{fields: fields, sizes: sizes, sections: []*paged.Array{{}}}
	for _, size := range sizes {
		if size == 0 || size > uint64(sketch.MaxBytes-p.total) {
			return nil, sketch.ErrInvalid
		}
		p.total += int64(size)
	}
	return p, nil
}

// add appends the next bytes of the body.
func (p *partial) add(b []byte) error {
	if int64(len(b)) > p.total-p.loaded {
		return errors.New("there is more data than the header announces")
	}
	for p.loaded += int64(len(b)); len(b) > 0; {
		last := len(p.sections) - 1
		n := min(int64(len(b)), int64(p.sizes[last])-p.sections[last].Len())
		p.sections[last].Append(b[:n])
		if b = b[n:]; len(b) > 0 {
			p.sections = append(p.sections, &paged.Array{})
		}
	}
	return nil
}

// result returns the sketch if it is complete, and otherwise p.
func (p *partial) result(k *kind) (sketch.Sketch, error) {
	if p.loaded < p.total {
		return p, nil
	}
	return k.open(p.fields, p.sections)
}

// Clone implements sketch.Sketch.
func (p *partial) Clone() sketch.Sketch {
	clone := *p
	clone.sections = make([]*paged.Array, len(p.sections))
	for i, section := range p.sections {
		clone.sections[i] = section.Clone()
	}
	return &clone
}

// MemUsage implements sketch.Sketch.
func (p *partial) MemUsage() int64 {
	return 8*int64(len(p.fields)+len(p.sizes)) + int64(len(p.sections))*paged.MemUsage(0) + paged.MemUsage(p.loaded)
}

// Image implements sketch.Sketch.
func (p *partial) Image() sketch.Image {
	image := sketch.Image{Fields: p.fields}
	for _, section := range p.sections {
		image.Sections = append(image.Sections, section)
	}
	return image
}

// Incomplete reports whether the value still lacks chunks.
func (o *object) Incomplete() bool {
	_, incomplete := o.content.(*partial)
	return incomplete
}
