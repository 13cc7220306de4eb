package account

import "time"

const (
	// maxDoublings limits a turn to 80 s.
	maxDoublings = 4
	// calmTime is how long no job must starve for turns to return to maxTurn.
	calmTime = time.Minute
)

// turns decides how long a job may hold its memory while others wait. Shedding a slow job helps only if
// those that take its place are faster. If all clients are equally slow, none would ever finish, although
// all would without shedding. So a turn doubles whenever a job that took the place of a shed one is shed
// too, and no job has finished in between.
type turns struct {
	doublings int
	// shedAt is when a job last lost its turn. It is zero if a job has finished since.
	shedAt     time.Time
	starvingAt time.Time
}

func (t *turns) length() time.Duration { return maxTurn << t.doublings }

// noteStarving records that a job has waited for long.
func (t *turns) noteStarving() {
	if time.Since(t.starvingAt) > calmTime {
		*t = turns{}
	}
	t.starvingAt = time.Now()
}

// noteShed records that a job has lost the turn that began at the given time.
func (t *turns) noteShed(began time.Time) {
	switch {
	case t.shedAt.IsZero():
		t.shedAt = time.Now()
	case !began.Before(t.shedAt):
		t.doublings, t.shedAt = min(t.doublings+1, maxDoublings), time.Now()
	}
}

// noteFinished records that a large job has ended the turn that began at the given time by itself.
func (t *turns) noteFinished(began time.Time) {
	if t.shedAt = (time.Time{}); time.Since(began) < maxTurn {
		t.doublings = 0
	}
}
