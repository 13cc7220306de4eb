package runtime

import (
	"internal/runtime/atomic"
	_ "unsafe" // for linkname
)

// seededBubbles counts the active seeded bubbles. While there is one, nothing is preempted and no
// thread loses its P in a system call, because both depend on real time.
var seededBubbles atomic.Int32

// SeedBubble derives all random values of this bubble's goroutines from the seed. It must be called
// once, in a bubble.
func SeedBubble(seed uint64) {
	bubble := getg().bubble
	if bubble == nil || bubble.seeded {
		panic("runtime: SeedBubble not called once in a bubble")
	}
	bubble.random, bubble.seeded = seed, true
	seededBubbles.Add(1)
}

// seededBubble returns the bubble of this goroutine if it is seeded, or nil.
//
//go:nosplit
func seededBubble() *synctestBubble {
	if bubble := getg().bubble; bubble != nil && bubble.seeded {
		return bubble
	}
	return nil
}

// rand is splitmix64.
//
//go:nosplit
func (bubble *synctestBubble) rand() uint64 {
	bubble.random += 0x9e3779b97f4a7c15
	z := bubble.random
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// orderRand is cheaprand where the order of goroutines depends on it.
func orderRand() uint32 {
	if bubble := seededBubble(); bubble != nil {
		return uint32(bubble.rand())
	}
	return cheaprand()
}

// orderRandn is like orderRand() % n.
func orderRandn(n uint32) uint32 {
	return uint32(uint64(orderRand()) * uint64(n) >> 32)
}

// sysrand_seededRead fills b for crypto/rand, and returns false outside of
// seeded bubbles.
//
//go:linkname sysrand_seededRead crypto/internal/sysrand.seededRead
func sysrand_seededRead(b []byte) bool {
	bubble := seededBubble()
	if bubble == nil {
		return false
	}
	for i := range b {
		b[i] = byte(bubble.rand())
	}
	return true
}

// seededTicks counts how often goroutines of seeded bubbles were scheduled. The process has only
// one P.
var seededTicks uint32

func (bubble *synctestBubble) tick() {
	if bubble != nil && bubble.seeded {
		seededTicks++
	}
}

// fairTick returns the P's schedtick, or seededTicks while a bubble is seeded, because other
// goroutines run at moments of real time.
func fairTick(pp *p) uint32 {
	if seededBubbles.Load() > 0 {
		return seededTicks
	}
	return pp.schedtick
}

// A collection starts when the heap exceeds twice the live heap by muchGarbage.
const muchGarbage = 256 << 20

// CollectSeeded collects garbage if there is much, without advancing seededTicks.
func CollectSeeded() {
	if gcController.heapLive.Load() < 2*gcController.heapMarked+muchGarbage {
		return
	}
	ticks := seededTicks
	GC()
	seededTicks = ticks
}
