package luagen

import "time"

// shrink returns a shorter program for which fails is still true. It replaces spans only as the
// grammar allows, so each candidate terminates like any other program.
func shrink(p *program, limit time.Duration, fails func(*program) bool) *program {
	deadline := time.Now().Add(limit)
	for before := len(p.text) + 1; len(p.text) < before; {
		before = len(p.text)
		for i := 0; i < len(p.spans); i++ {
			for _, candidate := range p.simplifications(i) {
				if time.Now().After(deadline) {
					return p
				}
				if len(candidate.text) < len(p.text) && fails(candidate) {
					p = candidate
					i--
					break
				}
			}
		}
	}
	return p
}

// simplifications returns the programs in which span i has its simplest form, or is replaced with a
// nested span of the same rule.
func (p *program) simplifications(i int) []*program {
	r := p.spans[i].rule
	if r == nil {
		return []*program{p.replace(i, "", nil)}
	}
	candidates := []*program{p.replace(i, r.simplest, nil)}
	for j, end := i+1, p.after(i); j < end; j++ {
		if s := p.spans[j]; s.rule == r {
			candidates = append(candidates, p.replace(i, p.text[s.start:s.end], p.spans[j:p.after(j)]))
		}
	}
	return candidates
}

// after returns the index of the first span after i that i does not contain.
func (p *program) after(i int) int {
	j := i + 1
	for j < len(p.spans) && p.spans[j].start < p.spans[i].end {
		j++
	}
	return j
}

// replace returns a copy of p with text in place of span i. If text is a part of p, inner has its
// spans, the outermost first.
func (p *program) replace(i int, text string, inner []span) *program {
	old := p.spans[i]
	growth := len(text) - (old.end - old.start)
	q := &program{seed: p.seed, resp3: p.resp3, text: p.text[:old.start] + text + p.text[old.end:]}
	for _, s := range p.spans[:i] {
		if s.end > old.start {
			s.end += growth
		}
		q.spans = append(q.spans, s)
	}
	for _, s := range inner {
		shift := old.start - inner[0].start
		q.spans = append(q.spans, span{s.start + shift, s.end + shift, s.rule})
	}
	for _, s := range p.spans[p.after(i):] {
		q.spans = append(q.spans, span{s.start + growth, s.end + growth, s.rule})
	}
	return q
}
