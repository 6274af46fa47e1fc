package paged

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

func TestClonesAgainstModel(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.New(t), 0))
	var arrays [4]*Array
	var models [4][]byte
	for i := range arrays {
		models[i] = make([]byte, 1+i*(groupSize/2))
		arrays[i] = New(int64(len(models[i])))
	}
	for step := range 3000 {
		switch i, j := random.IntN(4), random.IntN(4); random.IntN(20) {
		case 0:
			if !bytes.Equal(slices.Concat(slices.Collect(arrays[i].Parts())...), models[i]) {
				t.Fatalf("step %d: array %d differs from its model", step, i)
			}
			arrays[i], models[i] = arrays[j].Clone(), bytes.Clone(models[j])
		case 1, 2:
			b := bytes.Repeat([]byte{byte(step)}, random.IntN(3*PageSize))
			arrays[i].Append(b)
			models[i] = append(models[i], b...)
		default:
			offset := random.Int64N(arrays[i].Len())
			arrays[i].Edit(offset)[0]++
			models[i][offset]++
		}
	}
}
