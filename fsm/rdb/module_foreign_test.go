package rdb

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
)

func TestForeignTypes(t *testing.T) {
	for name, command := range map[string]string{
		"MBbloom--": "BF.MADD", "bloomfltr": "BF.MADD", "MBbloomCF": "CF.INSERT", "CMSk-TYPE": "CMS.INCRBY",
		"TopK-TYPE": "TOPK.INCRBY", "TDIS-TYPE": "TDIGEST.ADD", "TSDB-TYPE": "TS.MADD", "trietype0": "FT.SUGADD",
	} {
		value := string(binary.BigEndian.AppendUint64([]byte{len64}, ModuleID(name, 4))) + "\x02\x01\x00"
		file := strings.NewReader("REDIS0012\x07\x04seen" + value + fileEnd)
		err := ReadForeign(file, func(*Record, int64) error { return nil })
		for _, want := range []string{`key "seen"`, name, command, "without this key"} {
			if !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), want) {
				t.Errorf("a file with %s: got %v, want %q", name, err, want)
			}
		}
		_, err = ParseDump(sealed(typeModule2, value), nil)
		if foreign, ok := errors.AsType[*ForeignTypeError](err); !ok || !strings.Contains(foreign.Error(), command) {
			t.Errorf("a payload with %s: got %v, want %q", name, err, command)
		}
	}
}
