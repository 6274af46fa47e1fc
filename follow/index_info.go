package follow

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/internal/respclient"
)

// This file reconstructs the search index definitions of an external server that this one
// replicates. Redis stores them in its RDB file in an undocumented layout, so a full
// synchronization derives them from FT.INFO instead.

// createArgs converts a reply to FT.INFO into the arguments of FT.CREATE after the name. It passes
// unknown properties on as options, so that the parser refuses them and none is silently lost.
func createArgs(info respclient.Reply) ([]string, error) {
	definition, attributes := info.Field("index_definition").Elems, info.Field("attributes").Elems
	if len(definition) == 0 {
		return nil, fmt.Errorf("FT.INFO returned no definition: %.200q", info.Text)
	}
	var args []string
	for ; len(definition) >= 2; definition = definition[2:] {
		switch name, value := string(definition[0].Text), definition[1]; name {
		case "key_type":
			args = append(args, "ON", string(value.Text))
		case "prefixes":
			args = appendList(args, "PREFIX", texts(value))
		case "indexes_all": // Only an optimization.
		default:
			args = append(args, strings.ToUpper(strings.TrimPrefix(name, "default_")), string(value.Text))
		}
	}
	args = append(args, texts(info.Field("index_options"))...)
	if words := info.Field("stopwords_list"); words.Kind == respclient.Array {
		args = appendList(args, "STOPWORDS", texts(words))
	}
	args = append(args, "SCHEMA")
	for _, a := range attributes {
		words := texts(a)
		if len(words) < 6 || words[0] != "identifier" || words[2] != "attribute" || words[4] != "type" {
			return nil, errAttribute
		}
		if args = append(args, words[1]); words[3] != words[1] {
			args = append(args, "AS", words[3])
		}
		args = append(append(args, words[5]), fieldOptions(words[6:])...)
	}
	s, err := schema.Parse(args)
	if err == nil && len(s.Fields) != len(attributes) {
		err = errAttribute
	}
	return args, err
}

var errAttribute = errors.New("FT.INFO describes a field in an unknown format")

// fieldOptions converts the words that follow a field's type.
func fieldOptions(words []string) []string {
	switch {
	case len(words) >= 2 && words[0] == "SEPARATOR" && words[1] == "": // The default for JSON.
		return words[2:]
	case len(words) < 2 || words[0] != "algorithm":
		return words
	}
	var vector []string
	rest := words[2:]
	for ; len(rest) >= 2 && !slices.Contains([]string{"INDEXMISSING", "NOINDEX"}, rest[0]); rest = rest[2:] {
		vector = append(vector, strings.ToUpper(strings.TrimPrefix(rest[0], "data_")), rest[1])
	}
	return append(appendList(nil, words[1], vector), rest...)
}

func appendList(args []string, keyword string, list []string) []string {
	return append(append(args, keyword, strconv.Itoa(len(list))), list...)
}
