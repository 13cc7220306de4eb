package typed

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestFloatsPrintedByOtherLibrariesAreAccepted(t *testing.T) {
	for printer, numbers := range map[string][]json.Number{
		"JavaScript":    {"432.87905883789063", "-88.775588989257813", "0.10000000149011611938476563"},
		"nlohmann/json": {"9.705230638875844e-05"},
		"RapidJSON": {"0.7633987394673119", "-66.79785229129539", "9660929035442.124", "8.544363168960194e-7",
			"39.353837168557109", "0.0058970077517880099", "25331060028324427000.0"},
	} {
		for _, number := range numbers {
			if v, err := tree.ValueOf(number); err != nil || v.Float() != scenarios.Must(number.Float64()) {
				t.Errorf("%s from %s: got %v, %v", number, printer, v, err)
			}
		}
	}
	for _, number := range []json.Number{"9.000000000000001", "81527380072307.87", "12345678901234567.0", "0.10000000149011611938476564", "0.123456789012345678"} {
		if v, err := tree.ValueOf(number); !errors.Is(err, tree.ErrInvalid) {
			t.Errorf("%s: got %v, %v", number, v, err)
		}
	}
}

func TestSettingWithALongDecimalInItsDefaultFollowsTheItem(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		type fees struct {
			Rate json.Number
			Days int
		}
		const third = "0.33333333333333333333"
		node, path := c.Node("a"), tree.Path{"fees"}
		s := cluster.NewSetting(node, path, fees{third, 1})
		for stored, want := range map[string]fees{`{"Rate":0.5}`: {"0.5", 1}, `{"Days":2}`: {third, 2}} {
			scenarios.Must(node.Put(t.Context(), path, json.RawMessage(stored)))
			got, err := s.Get()
			if got != want || err != nil {
				t.Errorf("with %s: got %v, %v", stored, got, err)
			}
		}
	})
}

func TestSettingNamesTheFieldThatItCannotOmit(t *testing.T) {
	type Retry struct{ Attempts int }
	type sender struct{ *Retry }
	type config struct {
		Secret string
		Sender sender
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		setting := cluster.NewSetting(c.Node("a"), tree.Path{"config"}, config{Sender: sender{&Retry{3}}})
		value := config{Secret: "signing key"}
		_, put := setting.Put(t.Context(), value)
		_, update := setting.Update(t.Context(), func(config) (config, error) { return value, nil })
		for _, err := range []error{put, update} {
			if !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), "Sender.Attempts") || strings.Contains(err.Error(), value.Secret) {
				t.Errorf("got %v, want ErrInvalid with the field's name and no values", err)
			}
		}
		value.Sender.Retry = new(Retry)
		if _, err := setting.Put(t.Context(), value); err != nil || scenarios.Must(setting.Get()).Sender.Attempts != 0 {
			t.Errorf("Put of a zero struct: %v, with %d attempts", err, scenarios.Must(setting.Get()).Sender.Attempts)
		}
	})
}

func TestJobWithoutAValueRunsWithZero(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		jobs := scenarios.Must(recipe.NewJobs[hook](c.Node("a"), tree.Path{"jobs"}, recipe.QueueConfig{TTL: time.Minute}))
		scenarios.Must(jobs.Queue.Put(ctx, nil))
		var ran []hook
		err := jobs.Work(ctx, 1, func(_ context.Context, job *recipe.Job[hook]) error {
			ran = append(ran, job.Value)
			return nil
		})
		if !slices.Equal(ran, []hook{{}}) {
			t.Errorf("ran %v, and then %v", ran, err)
		}
	})
}

// optionalID needs no UnmarshalJSON method, because null decodes to zero.
type optionalID int

func (id optionalID) MarshalJSON() ([]byte, error) {
	if id == 0 {
		return []byte("null"), nil
	}
	return json.Marshal(int(id))
}

func TestZeroValueThatMarshalsToNullIsReadBack(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		checkAllHandles(t, node, optionalID(0), nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var ran []optionalID
		jobs := scenarios.Must(recipe.NewJobs[optionalID](node, tree.Path{"jobs"}, recipe.QueueConfig{TTL: time.Minute}))
		err := jobs.Work(ctx, 1, func(_ context.Context, job *recipe.Job[optionalID]) error {
			ran = append(ran, job.Value)
			return nil
		})
		if !slices.Equal(ran, []optionalID{0}) {
			t.Errorf("ran %v, and then %v", ran, err)
		}
	})
}
