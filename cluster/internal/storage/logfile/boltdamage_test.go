package logfile

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestDamagedLogFilesAreRefused(t *testing.T) {
	tier.Slow(t)
	for name, c := range damages {
		t.Run(name, func(t *testing.T) {
			l := layoutOf(usedFile(t))
			c.spoil(l)
			err := checkPages(writeFile(t, l.content))
			if !errors.Is(err, tree.ErrCorrupt) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want ErrCorrupt with %q in it", err, c.want)
			}
		})
	}
}

// damages lists ways to corrupt usedFile. Its root bucket has the inline bucket conf, then logs,
// whose root is a branch page.
var damages = map[string]struct {
	spoil func(l *layout)
	want  string
}{
	"the newest meta page is overwritten": {func(l *layout) { clear(l.content[l.newest() : l.newest()+l.pageSize]) }, "invalid meta page header"},
	"a meta page is that of an older transaction": {func(l *layout) {
		l.put64(l.pageSize-l.newest()+64, int64(l.u64(l.newest()+64))-3)
		fixMetaChecksums(l.content)
	}, "non-consecutive transactions"},
	"a meta page is in the other's place":   {func(l *layout) { l.meta(48, int64(l.u64(l.newest()+64))+1) }, "belongs in the other meta page"},
	"the root is a meta page":               {func(l *layout) { l.meta(16, 1) }, "page 1: reference is outside"},
	"the root is beyond the end":            {func(l *layout) { l.meta(16, 1<<62) }, "reference is outside"},
	"the file is cut":                       {func(l *layout) { l.content = l.content[:l.u64(l.newest()+56)*uint64(l.pageSize)-1] }, "the file holds"},
	"the file is cut after its first page":  {func(l *layout) { l.content = l.content[:l.pageSize] }, "page 1: cannot read the meta page"},
	"the file is cut within the first page": {func(l *layout) { l.content = l.content[:50] }, "page 0: cannot read the meta page"},
	"page size":                             {func(l *layout) { l.put32(24, 3000); fixMetaChecksums(l.content) }, "invalid page size 3000"},

	"page id":             {func(l *layout) { l.put64(l.leaves[3], 2) }, "header has page ID 2"},
	"page flags":          {func(l *layout) { l.put16(l.leaves[3]+8, freelistPage) }, "invalid for a branch or leaf page"},
	"a branch as a leaf":  {func(l *layout) { l.put16(l.branches[0]+8, leafPage) }, "element 0"},
	"one element less":    {func(l *layout) { l.put16(l.leaves[3]+10, l.u16(l.leaves[3]+10)-1) }, "position is"},
	"one element more":    {func(l *layout) { l.put16(l.leaves[3]+10, l.u16(l.leaves[3]+10)+1) }, "position is"},
	"one child less":      {func(l *layout) { l.put16(l.branches[0]+10, l.u16(l.branches[0]+10)-1) }, "position is"},
	"no elements":         {func(l *layout) { l.put16(l.leaves[3]+10, 0) }, "no elements"},
	"no buckets":          {func(l *layout) { l.put16(l.leaves[0]+10, 0) }, "no elements"},
	"too many elements":   {func(l *layout) { l.put16(l.leaves[3]+10, 60000) }, "too small for 60000"},
	"one page more":       {func(l *layout) { l.put32(l.leaves[3]+12, 1) }, ""},
	"one page less":       {func(l *layout) { l.put32(l.overflowing()+12, 0) }, "exceed the page"},
	"all pages there are": {func(l *layout) { l.put32(l.leaves[3]+12, 1<<32-1) }, "overflow of 4294967295 pages"},

	"a position":           {func(l *layout) { l.put32(l.leaves[3]+16+16+4, 77) }, "position is 77"},
	"an empty key":         {func(l *layout) { l.put32(l.leaves[3]+16+8, 0) }, "invalid key length 0"},
	"a long key":           {func(l *layout) { l.put32(l.leaves[3]+16+8, 1<<31) }, "invalid key length 2147483648"},
	"a long value":         {func(l *layout) { l.put32(l.leaves[3]+16+12, 1<<32-1) }, "exceed the page"},
	"a longer value":       {func(l *layout) { l.put32(l.leaves[3]+16+12, int64(l.u32(l.leaves[3]+16+12)+1)) }, "position is"},
	"an entry as a bucket": {func(l *layout) { l.put32(l.leaves[3]+16, bucketEntry) }, "has invalid flags 0x1"},
	"a key twice":          {func(l *layout) { l.copyKey(l.leaves[3]+32, l.leaves[3]+16) }, "is out of order"},
	"keys that descend":    {func(l *layout) { l.copyKey(l.leaves[3]+32, l.leaves[2]+16) }, "is out of order"},
	"a key beyond its page": {func(l *layout) {
		l.copyKey(l.leaves[3]+16*l.u16(l.leaves[3]+10), l.leaves[4]+16)
	}, "is not below the parent's bound"},
	"a first key":      {func(l *layout) { l.copyKey(l.leaves[3]+16, l.leaves[2]+16) }, "but the parent has"},
	"a separating key": {func(l *layout) { l.content[l.branches[0]+16+l.u32(l.branches[0]+16)+7]-- }, "but the parent has"},

	"a child is its parent":   {func(l *layout) { l.put64(l.branches[0]+16+8, int64(l.branches[0]/l.pageSize)) }, "referenced twice"},
	"a child twice":           {func(l *layout) { l.put64(l.branches[0]+32+8, int64(l.u64(l.branches[0]+16+8))) }, "referenced twice"},
	"a child is a meta page":  {func(l *layout) { l.put64(l.branches[0]+16+8, 1) }, "page 1: reference is outside"},
	"a child is beyond":       {func(l *layout) { l.put64(l.branches[0]+16+8, 1<<40) }, "page 1099511627776: reference is outside"},
	"a bucket's root":         {func(l *layout) { l.put64(l.buckets[1], int64(l.leaves[0]/l.pageSize)) }, "referenced twice"},
	"a bucket is said inline": {func(l *layout) { l.put64(l.buckets[1], 0) }, "has root page 0"},
	"a bucket is not inline":  {func(l *layout) { l.put64(l.buckets[0], 3) }, "has root page 3"},
	"an inline page":          {func(l *layout) { l.put64(l.buckets[0]+16, 3) }, "bucket conf has an invalid header"},
	"a bucket's name":         {func(l *layout) { l.content[l.buckets[1]-1] = 't' }, `"logt"`},
	"a bucket as an entry":    {func(l *layout) { l.put32(l.leaves[0]+16, 0) }, `"conf" with flags 0x0`},

	"a freelist where none is":    {func(l *layout) { l.meta(32, int64(l.leaves[3]/l.pageSize)) }, "referenced twice"},
	"a freelist that is none":     {func(l *layout) { l.freelist(1 << 40); l.put16(len(l.content)-l.pageSize+8, leafPage) }, "invalid for a freelist page"},
	"a freelist that is too long": {func(l *layout) { l.freelist(1 << 40); l.put16(len(l.content)-l.pageSize+10, freelistCountOverflow) }, "too small for"},
	"a freelist beyond the end":   {func(l *layout) { l.meta(32, 1<<40) }, "page 1099511627776: reference is outside"},
	"a page both free and used": {func(l *layout) {
		l.freelist(int64(l.leaves[3] / l.pageSize))
	}, "referenced twice"},
	"a free page beyond the end": {func(l *layout) { l.freelist(1 << 40) }, "page 1099511627776: overflow of"},
	"a value of conf":            {func(l *layout) { l.content[bytes.Index(l.content[l.buckets[0]:], []byte("value 12"))+l.buckets[0]]++ }, "checksum mismatch in"},
}

// freelist adds a freelist of one page.
func (l *layout) freelist(free int64) {
	id := int(l.u64(l.newest() + 56))
	at := id * l.pageSize
	l.content = append(l.content[:at], make([]byte, l.pageSize)...)
	l.put64(at, int64(id))
	l.put16(at+8, freelistPage)
	l.put16(at+10, 1)
	l.put64(at+16, free)
	l.meta(32, int64(id))
	l.meta(40, int64(id+1))
}
