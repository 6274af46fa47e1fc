package request

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/schema"
)

// defaultRows is the number of sorted rows without a LIMIT.
const defaultRows = 10

type searchParser struct {
	parser
	filters  []*query.Node
	returned []selection
	page     pipeline.Arrange

	excerptClauses                                     int
	sortBy                                             string
	descending, withScores, withPayloads, withSortKeys bool
}

// Search parses the arguments of FT.SEARCH that follow the name of the index.
func Search(s *schema.Schema, args []string, settings Settings) (*Request, error) {
	p := searchParser{parser: newParser(s, args, settings), page: pipeline.Arrange{Count: min(defaultRows, settings.MaxResults)}}
	for p.More() {
		p.readOption(p.Keyword())
	}
	p.checkExcerpts()
	if b := p.parseQuery(); b != nil {
		p.Query.Restrict(p.filters...)
		p.planOrder(b)
		p.planContent(b)
	}
	return p.Request, p.Err
}

func (p *searchParser) readOption(option string) {
	switch option {
	case "NOCONTENT":
		p.NoContent = true
	case "WITHSCORES":
		p.withScores = true
	case "WITHPAYLOADS":
		p.withPayloads = true
	case "WITHSORTKEYS":
		p.withSortKeys = true
	case "HIGHLIGHT":
		p.readHighlight()
	case "SUMMARIZE":
		p.readSummarize()
	case "FILTER":
		p.restrict(query.ReadFilter(p.Reader, p.schema, schema.Numeric))
	case "GEOFILTER":
		p.restrict(query.ReadFilter(p.Reader, p.schema, schema.Geo))
	case "INKEYS":
		n := &query.Node{Op: query.Keys}
		for _, key := range p.List() {
			n.Patterns = append(n.Patterns, query.Pattern{Text: key})
		}
		p.restrict(n)
	case "INFIELDS":
		if p.query.InFields = p.List(); len(p.query.InFields) > maxColumns {
			p.Fail(errColumns)
		}
	case "RETURN":
		p.returned = append(p.returned, p.readSelections()...)
		p.NoContent = p.NoContent || len(p.returned) == 0
	case "SORTBY":
		if p.sortBy != "" {
			p.Failf("Multiple SORTBY steps are not allowed: use FT.AGGREGATE to sort by several fields")
		}
		p.sortBy, p.descending = p.Text(), !p.Accept("ASC") && p.Accept("DESC")
	case "LIMIT":
		if p.page.Offset, p.page.Count = p.readLimit(); max(p.page.Offset, p.page.Count) > p.MaxResults {
			p.Failf("LIMIT exceeds maximum of %d", p.MaxResults)
		}
	default:
		p.parser.readOption(option)
	}
}

func (p *searchParser) restrict(n *query.Node) {
	if p.filters = append(p.filters, n); len(p.filters) > maxSteps {
		p.Failf("Too many filters: a query can have %d", maxSteps)
	}
}

func (p *searchParser) planOrder(b *builder) {
	by := func(column int, descending bool) {
		p.page.By = append(p.page.By, pipeline.Order{Column: b.use(column), Descending: descending})
	}
	ranked := p.sortBy == "" && p.page.Count > 0
	if ranked || p.withScores {
		score := b.hidden(pipeline.Column{Source: pipeline.Score})
		if p.withScores {
			p.ScoreColumn = score
		}
		if ranked {
			by(score, true)
			for _, distance := range slices.Backward(b.Output) { // That of KNN is the last.
				by(distance, false)
			}
		}
	}
	if p.sortBy != "" || p.withSortKeys {
		column := p.sortColumn(b)
		if by(column, p.descending); p.withSortKeys {
			p.SortKeyColumn = column
		}
	}
	b.add(pipeline.Step{Arrange: &p.page})
}

func (p *searchParser) sortColumn(b *builder) int {
	name := strings.TrimPrefix(p.sortBy, "@")
	if distance, ok := b.names[name]; ok {
		return distance
	}
	if f := p.schema.Field(name); f != nil {
		if !p.NoContent && p.returned == nil { // Redis shows it before the document.
			c := b.stored(selection{name: name})
			if f.Type == schema.Numeric {
				c.Field = nil // It keeps its spelling, like the rest of the document.
			}
			b.show(c)
		}
		return b.hidden(sortKey(f))
	}
	if p.sortBy != "" {
		p.Failf("Property `%.80s` not loaded nor in schema", name)
	}
	return b.hidden(pipeline.Column{})
}

func (p *searchParser) planContent(b *builder) {
	if p.withPayloads {
		p.PayloadColumn = b.hidden(pipeline.Column{Source: pipeline.Stored, Location: p.schema.PayloadField})
	}
	switch {
	case p.NoContent:
		b.Output = nil
	case p.returned == nil:
		b.loadAll()
	default:
		b.Output = nil
		for i := 0; i < len(p.returned) && p.Err == nil; i++ {
			b.show(b.stored(p.returned[i]))
		}
	}
}
