package pipeline

import (
	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/internal/wire"
)

// FT.HYBRID ranks documents twice. Ranks are known only after merging, so each shard sends its best rows
// of both rankings, with all columns. Two separate queries would be simpler, but could see a document in
// two different states.

// RankColumn is the column by which each ranking of a Fusion is sorted: a score or a distance.
const RankColumn = 0

// A Fusion provides the rows of a plan by combining a text ranking and a vector ranking.
type Fusion struct {
	Rankings [2]Ranking
	Linear   bool    // Add the weighted scores instead of the reciprocal ranks.
	Constant float64 // It is added to each rank.
}

// A Ranking is one input of a Fusion. Its rows have the columns of the plan.
type Ranking struct {
	Steps  []Step
	Score  func(float64) float64 // Converts RankColumn.
	Weight float64
}

// A Part is a shard's contribution to a result.
type Part interface {
	// Append encodes the part for Merger.Add. It does not use the index.
	Append(dst []byte) []byte
}

// FusionPart holds a shard's results for each ranking.
type FusionPart [2]Part

// Append implements Part.
func (p FusionPart) Append(dst []byte) []byte {
	return p[1].Append(wire.AppendBytes(dst, p[0].Append(nil)))
}

// fuse returns each document of the rankings once, with its scores.
func (g *Merger) fuse(f *Fusion) (rows []*Row) {
	byKey := map[string]*Row{}
	for i, ranking := range f.Rankings {
		ranked, _ := g.rankings[i].Finish() // The meter keeps the error.
		for position, row := range ranked.Rows {
			if !g.m.Work(len(g.plan.Columns)) {
				return nil
			}
			score := ranking.Score(row.Values[RankColumn].Num)
			share := 1 / (f.Constant + float64(position+1))
			if f.Linear {
				share = ranking.Weight * score
			}
			if byKey[row.Key] == nil {
				byKey[row.Key], rows = row, append(rows, row)
			}
			g.addScore(byKey[row.Key], TextScore+Source(i), score)
			g.addScore(byKey[row.Key], FusedScore, share)
		}
	}
	return rows
}

func (g *Merger) addScore(row *Row, source Source, score float64) {
	for i := range g.plan.Columns {
		if g.plan.Columns[i].Source == source {
			row.Values[i] = expr.Num(row.Values[i].Num + score)
		}
	}
}
