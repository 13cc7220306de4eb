package tree

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"unicode"
)

// fieldPlan describes a struct field, which may be promoted from an embedded struct.
type fieldPlan struct {
	name  string
	index []int // as for reflect.Value.FieldByIndex
	plan  *typePlan

	tagged              bool // the name comes from a tag
	badName             bool // the name is not a valid key
	omitEmpty, omitZero bool
	embed               bool // the "embed" option is given, and no name
	strictCase          bool
	hasIsZero           bool // the type or a pointer to it has an IsZero method
	quoted              bool // the "string" option applies
	plain               bool // neither promoted nor quoted, and without an unmarshal method
}

// zeroReporter is the method that the omitzero option consults.
type zeroReporter interface{ IsZero() bool }

// findFields completes the plan of a struct with the fields that encoding/json uses.
func (b planner) findFields(p *typePlan) {
	type embedded struct {
		typ   reflect.Type
		index []int
		byTag bool // it, or a struct around it, is embedded only by the tag option
	}
	var found, rests []fieldPlan
	visited := map[reflect.Type]bool{}
	for level := []embedded{{typ: p.typ}}; len(level) > 0; {
		var next []embedded
		occurrences := map[reflect.Type]int{}
		for _, s := range level {
			occurrences[s.typ]++
		}
		for _, s := range level {
			if visited[s.typ] {
				continue
			}
			visited[s.typ] = true
			for i := range s.typ.NumField() {
				field := s.typ.Field(i)
				target := field.Type
				if target.Kind() == reflect.Pointer && target.Name() == "" {
					target = target.Elem()
				}
				f := parseField(field, target.Kind())
				f.index = append(slices.Clone(s.index), i)
				anonymous := field.Anonymous && target.Kind() == reflect.Struct
				if (anonymous || f.embed) && field.IsExported() && target == reflect.TypeFor[Unknown]() {
					if p.unknown == nil {
						p.unknown = f.index
					}
					continue
				}
				if field.Tag.Get("json") == "-" || !field.IsExported() && !anonymous {
					continue
				}
				if anonymous && !f.tagged {
					next = append(next, embedded{target, f.index, s.byTag})
					continue
				}
				f.plan = b.plan(field.Type)
				f.plain = len(f.index) == 1 && !f.quoted && f.plan.unmarshal == byKind
				how, list := notEmbedded, &found
				if f.embed {
					how = b.embeddingOf(target)
				}
				if how != notEmbedded && !s.byTag {
					p.former = append(p.former, f)
				}
				switch how {
				case embeddedStruct:
					next = append(next, embedded{target, f.index, true})
					continue
				case embeddedRest:
					list = &rests
				}
				*list = append(*list, f)
				if occurrences[s.typ] > 1 {
					*list = append(*list, f) // the field of a struct embedded twice is ambiguous
				}
			}
		}
		level = next
	}
	if len(rests) > 1 && len(rests[0].index) == len(rests[1].index) {
		found = append(found, rests...) // encoding/json would drop their content
	} else if len(rests) > 0 {
		p.rest, p.unknown = &rests[0], nil
	}
	p.fields = visibleFields(found)
	p.byName = make(map[string]int, len(p.fields))
	for i, f := range p.fields {
		p.byName[f.name] = i
	}
	p.former = slices.DeleteFunc(p.former, func(f fieldPlan) bool {
		_, declared := p.byName[f.name]
		return declared
	})
	p.unstored = unstoredFields(p.typ, slices.Concat(p.fields, rests))
}

// parseField reads the tag of a field whose type is, or points to, the given kind.
func parseField(field reflect.StructField, kind reflect.Kind) fieldPlan {
	parts := strings.Split(field.Tag.Get("json"), ",")
	name, options := parts[0], parts[1:]
	if strings.ContainsFunc(name, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(" !#$%&()*+-./:;<=>?@[]^_{|}~", r)
	}) {
		name = ""
	}
	scalar := kind == reflect.Bool || kind == reflect.String || isSigned(kind) || isUnsigned(kind) || isFloat(kind)
	return fieldPlan{
		name:       cmp.Or(name, field.Name),
		tagged:     name != "",
		badName:    checkKey(cmp.Or(name, field.Name)) != nil,
		omitEmpty:  slices.Contains(options, "omitempty"),
		omitZero:   slices.Contains(options, "omitzero"),
		embed:      name == "" && slices.Contains(options, "embed"),
		strictCase: slices.Contains(options, "case:strict"),
		hasIsZero:  implements[zeroReporter](field.Type) || implements[zeroReporter](reflect.PointerTo(field.Type)),
		quoted:     scalar && slices.Contains(options, "string"),
	}
}

// visibleFields sorts fields by name and resolves conflicts: the shallowest field wins, then a
// tagged one, and a tie hides the name.
func visibleFields(fields []fieldPlan) (visible []fieldPlan) {
	rank := func(f fieldPlan) int {
		if f.tagged {
			return 2 * len(f.index)
		}
		return 2*len(f.index) + 1
	}
	slices.SortFunc(fields, func(a, b fieldPlan) int { return cmp.Or(CompareKeys(a.name, b.name), rank(a)-rank(b)) })
	for i, f := range fields {
		hidden := i > 0 && fields[i-1].name == f.name
		tied := i+1 < len(fields) && fields[i+1].name == f.name && rank(fields[i+1]) == rank(f)
		if !hidden && !tied {
			visible = append(visible, f)
		}
	}
	return visible
}

// fieldFor returns the index of the field that receives key, or -1. Without an exact match it
// chooses among the fields whose names differ only in case: the shallowest, and then the first declared.
func (p *typePlan) fieldFor(key string) int {
	if i, ok := p.byName[key]; ok {
		return i
	}
	first := -1
	for i := range p.fields {
		if f := &p.fields[i]; !f.strictCase && strings.EqualFold(f.name, key) && (first < 0 || f.precedes(&p.fields[first])) {
			first = i
		}
	}
	return first
}

// precedes reports whether f comes before other in breadth-first order.
func (f *fieldPlan) precedes(other *fieldPlan) bool {
	return cmp.Or(len(f.index)-len(other.index), slices.Compare(f.index, other.index)) < 0
}

// omits reports whether the field's options leave out its value v.
func (f *fieldPlan) omits(v reflect.Value) bool {
	return f.omitEmpty && isEmptyField(v) || f.omitZero && f.isZero(v)
}

func isEmptyField(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.String, reflect.Slice, reflect.Array, reflect.Map:
		return v.Len() == 0
	case reflect.Struct:
		return false
	}
	return v.IsZero()
}

func (f *fieldPlan) isZero(v reflect.Value) bool {
	if !f.hasIsZero || !v.CanInterface() {
		return v.IsZero()
	}
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil() {
		return true
	}
	if v.Kind() != reflect.Pointer {
		v = addressOf(v)
	}
	return v.Interface().(zeroReporter).IsZero()
}

// addressOf returns a pointer to v, or to a copy if v is not addressable.
func addressOf(v reflect.Value) reflect.Value {
	if v.CanAddr() {
		return v.Addr()
	}
	pointer := reflect.New(v.Type())
	pointer.Elem().Set(v)
	return pointer
}
