package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/service"
	"example.com/gstate/tree"
)

const (
	// requestTimeout bounds how long a request waits for a quorum.
	requestTimeout = 5 * time.Second
	// admissionWait bounds how long a request waits for a CPU.
	admissionWait = time.Second
	// renderTime stands for the work of making a report.
	renderTime = 200 * time.Millisecond
	// pageSize is the number of reports in one response.
	pageSize = 20
)

// order is the value of a job.
type order struct {
	User string    `json:"user"`
	Time time.Time `json:"time"`
}

// report is the result of a job.
type report struct {
	Order    order     `json:"order"`
	Finished time.Time `json:"finished"`
	Instance string    `json:"instance"`
}

// feed is an entry that one instance polls.
type feed struct {
	Every time.Duration `json:"every"`
}

// app is one instance of the service.
type app struct {
	id       string
	node     *cluster.Node
	settings *cluster.Setting[settings]
	sessions cluster.Map[session]
	reports  cluster.Map[report]
	orders   *recipe.Jobs[order]
}

// setup adds the routes and starts the workers. It is called once the node is ready.
func setup(s *service.Service) error {
	orders, ordersErr := recipe.NewJobs[order](s.Node, tree.Path{"orders"}, recipe.QueueConfig{TTL: 5 * time.Second})
	daily, dailyErr := recipe.NewSchedule(s.Node, tree.Path{"daily"}, recipe.ScheduleConfig{When: recipe.Daily(6, 0, time.UTC)})
	feeds := cluster.NewMap[feed](s.Node, tree.Path{"feeds"})
	pollers, pollersErr := recipe.NewSupervisor(s.Node, tree.Path{"pollers"}, feeds, recipe.SupervisorConfig{Grace: 5 * time.Second})
	if err := errors.Join(ordersErr, dailyErr, pollersErr); err != nil {
		return err
	}
	a := &app{
		id:       s.Node.Status().ID,
		node:     s.Node,
		settings: cluster.NewSetting(s.Node, tree.Path{"settings"}, settings{SessionTTL: time.Hour}),
		sessions: cluster.NewMap[session](s.Node, tree.Path{"sessions"}),
		reports:  cluster.NewMap[report](s.Node, tree.Path{"reports"}).WithTTL(24 * time.Hour),
		orders:   orders,
	}
	if _, err := a.reports.AddIndex("order.user", "order.time"); err != nil { // lasts as long as the node
		return err
	}
	routes := http.NewServeMux()
	routes.HandleFunc("POST /login", a.login)
	routes.HandleFunc("POST /reports", a.withSession(a.orderReport))
	routes.HandleFunc("GET /reports", a.withSession(a.listReports))
	routes.HandleFunc("GET /reports/{key}", a.withSession(a.showReport))
	timed := http.TimeoutHandler(routes, requestTimeout, "the cluster did not respond in time\n")
	// Admit refuses the requests that the CPUs cannot serve, which would otherwise slow the node too.
	s.Mux.Handle("/", service.Admit(timed, admissionWait))
	s.Go(func(ctx context.Context) error { return orders.Work(ctx, 16, a.makeReport) })
	s.Go(func(ctx context.Context) error { return daily.Run(ctx, a.summarize) })
	s.Go(func(ctx context.Context) error { return pollers.Run(ctx, a.id, a.poll) })
	return nil
}

// orderReport queues a job, and responds with the key that its report will have.
func (a *app) orderReport(w http.ResponseWriter, r *http.Request, s session) {
	key, err := a.orders.Put(r.Context(), order{s.User, time.Now()})
	a.respond(w, key, err)
}

func (a *app) showReport(w http.ResponseWriter, r *http.Request, s session) {
	found, err := a.reports.Read(r.Context(), r.PathValue("key"))
	if err == nil && (!found.Exists || found.Value.Order.User != s.User) {
		http.Error(w, "no such report yet", http.StatusNotFound)
		return
	}
	a.respond(w, fmt.Sprintf("report for %s, made by %s", s.User, found.Value.Instance), err)
}

// listReports responds with the keys of the user's reports, newest first. If there are more, the last line
// has the address of the next page.
func (a *app) listReports(w http.ResponseWriter, r *http.Request, s session) {
	page, err := a.reports.Find(cluster.Search{
		Where:   tree.Field("order.user").Equals(s.User),
		OrderBy: "order.time", Descending: true,
		Limit: pageSize, After: r.FormValue("after"),
	})
	if errors.Is(err, cluster.ErrInvalid) {
		http.Error(w, "invalid cursor", http.StatusBadRequest)
		return
	}
	var lines []string
	for _, entry := range page.Entries {
		lines = append(lines, entry.Key)
	}
	if page.Next != "" {
		lines = append(lines, "next: /reports?after="+page.Next)
	}
	a.respond(w, strings.Join(lines, "\n"), err)
}

// respond sends text, or status 503 if err is not nil.
func (a *app) respond(w http.ResponseWriter, text string, err error) {
	if err != nil {
		a.node.Logger().Warn("request failed", "error", err)
		http.Error(w, "try again later", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintln(w, text)
}

// makeReport runs one job. A single write stores the report for a day and removes the job.
func (a *app) makeReport(ctx context.Context, job *recipe.Job[order]) error {
	if err := sleep(ctx, renderTime); err != nil {
		return err
	}
	job.OnAck(a.reports.Ref(job.Key()).PutOps(report{job.Value, time.Now(), a.id})...)
	return nil
}

// summarize runs on one instance each day.
func (a *app) summarize(ctx context.Context, f recipe.Firing) error {
	count, err := a.reports.Len()
	if err != nil {
		return err
	}
	return f.Commit(ctx, cluster.Put(tree.Path{"summary"}, map[string]any{"time": f.Time(), "reports": count}))
}

// poll runs on one instance for each feed, until the feed changes or moves to another instance. The condition
// rejects the write of an instance that no longer owns the feed.
func (a *app) poll(ctx context.Context, f recipe.Assigned[feed]) error {
	for {
		if _, err := a.node.Put(ctx, tree.Path{"polled", f.Key}, map[string]any{"time": time.Now(), "by": a.id}, f.Condition()); err != nil {
			return err
		}
		select {
		case <-time.After(max(f.Value.Every, time.Second)):
		case <-f.Stopping():
			return nil
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
