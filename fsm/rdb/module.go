package rdb

import "strings"

// Data of Redis modules. A value can be read if its type is registered (value_object.go). Otherwise
// the error names the missing type, as Redis does.

// moduleAlphabet are the characters of a module type's name; an ID has nine of them,
// six bits each, above ten bits for the version of its encoding.
const moduleAlphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"

func moduleName(id uint64) string {
	var name [9]byte
	id >>= 10
	for i := len(name) - 1; i >= 0; i-- {
		name[i] = moduleAlphabet[id&63]
		id >>= 6
	}
	return string(name[:])
}

// moduleValue rejects a module's value in the old format, whose items have no tags.
func (d *Decoder) moduleValue() error {
	id, err := d.src.count()
	if err != nil {
		return err
	}
	return d.unknownModule(id)
}

func (d *Decoder) unknownModule(id uint64) error {
	const text = "The RDB file contains module data I can't load: no matching module type '%s'"
	name := moduleName(id)
	if foreign := ForeignType(id); foreign != nil {
		return d.unsupported(text+": %w; load the other keys from a file without this key", name, foreign)
	}
	return d.unsupported(text, name)
}

// Each item of a module's data begins with one of these.
const (
	moduleEnd = iota
	moduleSigned
	moduleUnsigned
	moduleFloat
	moduleDouble
	moduleString
)

// moduleAux skips a module's data that belongs to no key. Its items carry their types, so that
// needs no module. Only a lenient decoder accepts it.
func (d *Decoder) moduleAux() (Record, error) {
	id, err := d.src.count()
	if err != nil {
		return Record{}, err
	}
	name := moduleName(id)
	if !d.Lenient {
		return Record{}, d.unsupported("The RDB file contains AUX module data I can't load: no matching module '%s'", name)
	}
	for first := true; ; first = false {
		item, err := d.src.count()
		switch {
		case err != nil:
		case first && item != moduleUnsigned: // whether it was written before or after the keys
			err = malformed("auxiliary data of module %s begins with item type %d", name, item)
		case item == moduleEnd:
			return Record{Kind: ModuleAux, Name: []byte(name)}, nil
		case item == moduleSigned, item == moduleUnsigned:
			_, err = d.src.count()
		case item == moduleFloat:
			_, err = d.src.uint32()
		case item == moduleDouble:
			_, err = d.src.uint64()
		case item == moduleString:
			_, err = d.bytes(&d.room)
		default:
			err = malformed("auxiliary data of module %s has item type %d", name, item)
		}
		if err != nil {
			return Record{}, err
		}
	}
}

// Modules lists the modules whose auxiliary data was skipped, separated by commas.
type Modules string

// Warning returns the message that accompanies the list.
func (m Modules) Warning() string {
	const skipped = "skipped the auxiliary data of modules in the RDB file"
	for _, search := range []string{"ft_index0", "scdtype00", "Vk-Search"} {
		if strings.Contains(string(m), search) {
			return skipped + "; if the other server has search indexes, create them again with FT.CREATE"
		}
	}
	return skipped
}

// longestModules bounds the list for a file that names ever more modules.
const longestModules = 1000

// Note adds the module of a ModuleAux record, unless it is listed. It ignores other records.
func (m *Modules) Note(rec *Record) {
	switch {
	case rec.Kind != ModuleAux, len(*m) > longestModules, strings.Contains(string(*m), string(rec.Name)):
	case *m == "":
		*m = Modules(rec.Name)
	default:
		*m += ", " + Modules(rec.Name)
	}
}
