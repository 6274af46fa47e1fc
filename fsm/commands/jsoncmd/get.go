package jsoncmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/fsm/jsonpath"
)

// This file implements the commands that return parts of JSON documents as text. A JSONPath, such
// as $.a, yields an array of all matches. A legacy path, such as .a, yields only the first. A short
// path can select the same values many times, so both the work (jsonpath.Budget) and the size of
// the reply are limited.

// get implements JSON.GET key [INDENT indent] [NEWLINE newline] [SPACE space] [path ...]. Reply: JSON
// text, or null for a missing key. Several paths yield an object with a member for each.
func get(c *call.ReadCall) {
	var l layout
	paths, ok := getArgs(c, &l, make([]path, 0, 4))
	if !ok {
		return
	}
	d, ok := call.FindObject[*document](c, c.Args[1], objectType)
	switch {
	case !ok:
	case d == nil:
		c.Null()
	case len(paths) == 1 && paths[0].IsRoot() && l == layout{}:
		replyCompact(c, !paths[0].Legacy(), d.root)
	default:
		b := jsonpath.Budget{Memory: c}
		s, err := selectPaths(d.root, paths, &b)
		if c.AddWork(b.Spent()); !failed(c, err) {
			s.reply(c, l, replyLimit(d.root))
		}
	}
}

func getArgs(c *call.ReadCall, l *layout, paths []path) ([]path, bool) {
	for i := 2; i < len(c.Args); i++ {
		var option *string
		switch arg := c.Args[i]; {
		case call.IsWord(arg, "INDENT"):
			option = &l.indent
		case call.IsWord(arg, "NEWLINE"):
			option = &l.newline
		case call.IsWord(arg, "SPACE"):
			option = &l.space
		case call.IsWord(arg, "NOESCAPE"): // Clients still send this, although it is now the default.
			continue
		case formatAt(c, i) == "STRING": // This is the default too.
			i++
			continue
		case refusesFormat(c, i):
			return nil, false
		default:
			p, ok := pathArg(c, i)
			if !ok {
				return nil, false
			}
			paths = append(paths, p)
			continue
		}
		if i++; i == len(c.Args) {
			c.Error(call.ErrSyntax)
			return nil, false
		}
		*option = string(c.Args[i])
	}
	if len(paths) == 0 {
		root, _ := pathArg(c, len(c.Args))
		paths = append(paths, root)
	}
	return paths, true
}

// selectPaths evaluates the paths. If one of them is a JSONPath, all are treated as such.
func selectPaths(root jsondoc.Value, paths []path, b *jsonpath.Budget) (s selection, err error) {
	for _, p := range paths {
		s.arrays = s.arrays || !p.Legacy()
	}
	seen := map[jsondoc.Key]bool{}
	for _, p := range paths {
		var r result
		if len(paths) > 1 {
			if r.key = jsondoc.KeyOf(string(p.text)); seen[r.key] {
				continue
			}
			seen[r.key] = true
		}
		if s.arrays {
			r.values, err = p.AppendValues(nil, root, b)
		} else if r.values, err = p.find(root, b); err == nil && len(r.values) == 0 {
			err = missingPath(p.text)
		}
		if err != nil {
			return s, err
		}
		s.results = append(s.results, r)
	}
	return s, nil
}

// mget implements JSON.MGET key [key ...] path. Reply: for each key its JSON text, or null if the key
// is not a document or a legacy path has no match.
func mget(c *call.ReadCall) {
	p, ok := pathArg(c, len(c.Args)-1)
	if !ok {
		return
	}
	b := jsonpath.Budget{Memory: c}
	keys := c.Args[1 : len(c.Args)-1]
	found, slack := make([][]jsondoc.Value, len(keys)), int64(replySlack)
	for i, key := range keys {
		e := c.Find(key)
		if e == nil || e.ObjectType() != objectType || b.Err() != nil {
			continue
		}
		root := e.Object().(*document).root
		if found[i], _ = p.find(root, &b); found[i] == nil && !p.Legacy() {
			found[i] = []jsondoc.Value{}
		}
		if slack -= max(compactSize(true, found[i])-2*int64(root.Size()), 0); slack < 0 {
			b.Fail(errReplySize)
		}
	}
	if c.AddWork(b.Spent()); failed(c, b.Err()) {
		return
	}
	c.Array(len(keys))
	for _, values := range found {
		if values == nil {
			c.Null()
		} else {
			replyCompact(c, !p.Legacy(), values...)
		}
	}
}
