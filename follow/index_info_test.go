package follow

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/respclient"
)

func TestCreateArgs(t *testing.T) {
	// list splits strings at spaces, and nests replies.
	list := func(parts ...any) respclient.Reply {
		r := respclient.Reply{Kind: respclient.Array}
		for _, p := range parts {
			if nested, ok := p.(respclient.Reply); ok {
				r.Elems = append(r.Elems, nested)
				continue
			}
			for word := range strings.SplitSeq(p.(string), " ") {
				r.Elems = append(r.Elems, respclient.Reply{Kind: respclient.Status, Text: []byte(word)})
			}
		}
		return r
	}
	const head = "ON JSON PREFIX 1 p: LANGUAGE german SCORE 1 NOFREQS STOPWORDS 0 SCHEMA $.f AS f "
	for field, want := range map[string]string{
		"TEXT WEIGHT 2 SORTABLE UNF NOSTEM": "TEXT WEIGHT 2 SORTABLE UNF NOSTEM",
		"TAG SEPARATOR  CASESENSITIVE":      "TAG CASESENSITIVE",
		"TAG SEPARATOR ; WITHSUFFIXTRIE":    "TAG SEPARATOR ; WITHSUFFIXTRIE",
		"NUMERIC SORTABLE UNF":              "NUMERIC SORTABLE UNF",
		"GEOSHAPE coord_system SPHERICAL":   "",
		"TEXT FUTURE TAG":                   "",
		"VECTOR":                            "",

		"VECTOR algorithm HNSW data_type FLOAT32 dim 4 distance_metric L2 M 8 ef_construction 99 INDEXMISSING": "" +
			"VECTOR HNSW 10 TYPE FLOAT32 DIM 4 DISTANCE_METRIC L2 M 8 EF_CONSTRUCTION 99 INDEXMISSING",
	} {
		args, err := createArgs(list("index_options", list("NOFREQS"), "stopwords_list", list(),
			"index_definition", list("key_type JSON prefixes", list("p:"), "default_language german default_score 1 indexes_all false"),
			"attributes", list(list("identifier $.f attribute f type", field))))
		if got := strings.Join(args, " "); (err != nil) != (want == "") || err == nil && got != head+want {
			t.Errorf("%s: got %s, %v", field, got, err)
		}
	}
}
