//go:build unix

package browser

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// awaitBanner waits until the header shows label, is not green, and the banner contains all phrases.
func (v *view) awaitBanner(label string, phrases ...string) {
	v.Helper()
	quoted, _ := json.Marshal(phrases)
	v.await(fmt.Sprintf(`document.querySelector('#connection:not([data-state="good"])')?.textContent === %q &&
		%s.every((phrase) => document.querySelector('#banner').innerText.includes(phrase))`, label, quoted))
}

// awaitLive waits until the header is green and the banner is gone.
func (v *view) awaitLive() {
	v.Helper()
	v.await(`document.querySelector('#connection[data-state="good"]')?.textContent === 'live' && document.querySelector('#banner').offsetHeight === 0`)
}

func TestBannerFollowsQuorumLossAndRecovery(t *testing.T) {
	v := open(t, openBrowser(t), openDemo(t))
	v.awaitLive()
	v.click(`[data-member="c"] [data-fault="kill"]`)
	v.awaitBanner("degraded", "Member c is unreachable", "Reads and writes still work", "Losing another voter")
	v.click(`[data-member="b"] [data-fault="kill"]`)
	v.awaitBanner("no quorum", "reaches 1 of 3 voters, and 2 are needed", "Writes and linearizable reads through this node fail", "Local reads", "b and c")
	v.fill("#search input", "users\n") // the banner promises that local reads work
	v.await(`document.querySelector('#item pre').textContent.startsWith('{')`)
	picture(t, v, "no-quorum")
	v.click(`[data-member="b"] [data-fault="kill"]`)
	v.awaitBanner("degraded", "Member c is unreachable")
	v.click(`[data-member="c"] [data-fault="kill"]`)
	v.awaitLive()
	v.said.check(t)
}

func TestMemberThatRestartsWithoutAQuorumSaysThatItsDataIsKept(t *testing.T) {
	var peers []cluster.Peer
	for _, id := range []string{"a", "b", "c"} {
		free := must(net.Listen("tcp", "127.0.0.1:0"))
		peers = append(peers, cluster.Peer{ID: id, Address: free.Addr().String()})
		free.Close()
	}
	dirs, nodes := []string{t.TempDir(), t.TempDir(), t.TempDir()}, make([]*cluster.Node, len(peers))
	start := func(i int) {
		node := must(cluster.Open(t.Context(), cluster.Config{ID: peers[i].ID, Dir: dirs[i], Peers: peers}))
		t.Cleanup(func() { node.Close() })
		nodes[i] = node
	}
	var starts sync.WaitGroup
	for i := range peers {
		starts.Go(func() { start(i) })
	}
	starts.Wait()
	for _, node := range nodes {
		check(node.WaitReady(t.Context()))
	}
	must(nodes[0].Set(t.Context(), tree.Path{"users"}, map[string]int{"anna": 1, "bert": 2}))
	for _, node := range nodes {
		node.Close()
	}

	start(0)
	v := openWindow(t, openBrowser(t), serveWritable(t, nodes[0]))
	v.awaitBanner("no quorum", "reaches 1 of 3 voters", "Its data is kept: 3 items at revision 1", "b and c")
	v.see("#where", "data kept", "3 items")
	banner := v.text(`document.querySelector('#banner').innerText`)
	if strings.Contains(banner, "still work") || strings.Contains(banner, "shown here") {
		t.Errorf("the banner promises reads: %s", banner)
	}
	picture(t, v, "restarted")
	start(1)
	v.awaitBanner("degraded", "Member c is unreachable")
	v.see("#tree", "users")
	v.await(`!document.querySelector('#where').textContent.includes('kept')`)
}

func TestBannerReportsAnUnreachableNode(t *testing.T) {
	browser := openBrowser(t)
	url, stop := startNode(t)
	v := openWindow(t, browser, url)
	v.awaitLive()
	stop()
	v.awaitBanner("disconnected", "not responding", "last data")
	v.await(`document.body.hasAttribute('data-disconnected')`)
	picture(t, v, "unreachable")
}

func TestStreamsReconnectAfterARandomPause(t *testing.T) {
	browser := openBrowser(t)
	url, stop := startNode(t)
	v := openWindow(t, browser, url)
	v.awaitLive()
	v.run(`{
		const original = setTimeout;
		window.pauses = [];
		Math.random = () => 0.125;
		window.setTimeout = (work, time) => {
			if (time === 625) pauses.push(new Error().stack);
			return original(work, time);
		};
	}`)
	stop()
	v.fill("#query input", "users\n")
	v.await(`['live.js', 'query.js'].every((file) => pauses.some((stack) => stack.includes(file)))`)
}

// TestPageLeavesAPausedNode pauses the page's node, which keeps its connections open but never responds.
func TestPageLeavesAPausedNode(t *testing.T) {
	v := open(t, openBrowser(t), openDemo(t))
	v.click(`[data-member="a"] [data-fault="pause"]`)
	v.awaitBanner("degraded", "Member a is unreachable")
	v.click(`[data-member="a"] [data-fault="pause"]`)
	v.awaitLive()
}

func TestBannerReportsAFullDisk(t *testing.T) {
	const petabyte = "1000000000000000"
	browser, data := openBrowser(t), t.TempDir()
	_, stop := startNode(t, "--data", data) // a new cluster is not ready on a full disk
	stop()
	url := openNode(t, "--data", data, "--disk-low", petabyte, "--disk-full", petabyte, "--policy", guarded(t))
	for _, token := range []string{"all", "some"} { // the guest may call only /readyz
		v := openWindow(t, browser, url+"#path=guests")
		v.await(`document.querySelector('#token').open`)
		v.fill("#token input", token+"\n")
		v.awaitBanner("disk full", "rejects writes", "Local reads")
	}
}

func TestBannerReportsLowMemory(t *testing.T) {
	browser, url := openBrowser(t), openNode(t, "--memory-budget", "67108864")
	v := openWindow(t, browser, url)
	v.awaitLive()
	var status struct{ Memory struct{ State, Limit int64 } }
	for n := 0; status.Memory.State*100 <= status.Memory.Limit*85; n++ {
		set(t, url, fmt.Sprintf(`{"key%d": %q}`, n, strings.Repeat("x", 256<<10)))
		response, err := http.Get(url + "/v1/status")
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(json.NewDecoder(response.Body).Decode(&status), response.Body.Close()); err != nil {
			t.Fatal(err)
		}
	}
	v.awaitBanner("memory low", "deletions still work", "memory budget of a", "MiB used; largest: key")
}

func TestBannerReportsARateLimit(t *testing.T) {
	browser, node := openBrowser(t), embed(t, cluster.Config{Dev: true})
	must(node.Apply(t.Context(), cluster.Set(tree.Path{"greeting"}, "hello")))
	callers := must(policy.Parse(fmt.Appendf(nil, `{"slow": {"token": %q, "may": {"": "read"}, "rate": "2/s"}}`, policy.SumOf("slow"))))
	v := openWindow(t, browser, serve(t, node, web.Config{Authorize: callers.Authorize}, page.Config{}))
	v.see("#token")
	v.fill("#token input", "slow\n")
	v.awaitBanner("rate limited", "waits and retries")
	v.see("#tree", "hello")
	v.see("#members", "healthy")
}

func TestBannerReportsLowDiskSpace(t *testing.T) {
	v := openWindow(t, openBrowser(t), openNode(t, "--disk-low", "1000000000000000"))
	v.awaitBanner("disk low", "Member a is low on disk space", "free on this node")
}

func TestPageShowsTheAgeAndFailureOfBackups(t *testing.T) {
	store := t.TempDir()
	url := openNode(t, "--backup-to", store, "--backup-every", "1s")
	v := openWindow(t, openBrowser(t), url)
	set(t, url, `{"a": 1}`)
	v.await(`/backed up \d+ s ago/.test(document.querySelector('#where').textContent)`)
	if err := errors.Join(os.Rename(store, store+".moved"), os.WriteFile(store, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	v.awaitBanner("backups failing", "backed up", "not a directory")
	picture(t, v, "backups-failing")
}

// appendOnlyStore refuses every deletion until mayDelete is set.
type appendOnlyStore struct {
	backup.Store
	mayDelete atomic.Bool
}

func (s *appendOnlyStore) Delete(ctx context.Context, name string) error {
	if !s.mayDelete.Load() {
		return os.ErrPermission
	}
	return s.Store.Delete(ctx, name)
}

func TestBannerReportsAFailingRetentionUntilItSucceeds(t *testing.T) {
	store := &appendOnlyStore{Store: backup.Dir(t.TempDir())}
	node := embed(t, cluster.Config{
		ID: "a", Dir: t.TempDir(), Peers: []cluster.Peer{{ID: "a", Address: "127.0.0.1:0"}},
		Backups: cluster.BackupConfig{To: &backup.Archive{Store: store, Recent: 1, Daily: -1}, Every: time.Second},
	})
	v := openWindow(t, openBrowser(t), serveWritable(t, node))
	must(node.Set(t.Context(), tree.Path{"a"}, 1))
	v.see("#where", "backed up")
	must(node.Set(t.Context(), tree.Path{"a"}, 2))
	v.awaitBanner("retention failing", "Old backups are not being deleted", "permission denied")
	picture(t, v, "retention-failing")
	store.mayDelete.Store(true)
	v.awaitLive()
	v.said.check(t)
}

// TestDiagnosis covers the states that a real node passes through too quickly, or reaches too slowly, for a browser test.
func TestDiagnosis(t *testing.T) {
	v := openWindow(t, openBrowser(t), openNode(t))
	v.awaitLive()
	v.run(`import('./page/diagnose.js').then(({ diagnose }) => { window.diagnose = diagnose; }), undefined`)
	v.await(`!!window.diagnose`)
	const down = `{error: 'unreachable'}`
	for _, test := range []struct{ name, status, members, want string }{
		{"healthy", `{}`, `{}, {}, {}`, ""},
		{"election", `{ready: false, leader: '', not_ready: 'no leader'}`, `{}, {}, ` + down, "bad no leader"},
		{"half of four voters", `{ready: false, leader: ''}`, `{}, {}, ` + down + `, ` + down, "bad no quorum"},
		{"non-voters do not count", `{ready: false, leader: ''}`, `{}, {voter: false}, {voter: false}, ` + down, "bad no quorum"},
		{"not yet joined", `{ready: false, leader: ''}`, ``, "bad no leader"},
		{"restarted", `{ready: false, not_ready: 'catching up with leader b'}`, `{}, {}, {}`, "warn catching up"},
		{"fallen behind", `{}`, `{}, {revision: 1002}, {}`, "warn catching up"},
		{"slightly behind", `{}`, `{}, {revision: 1001}, {}`, ""},
		{"disk full", `{ready: false, leader: '', not_ready: 'disk is full'}`, `{disk_low: true}`, "bad disk full"},
		{"log deleted", `{ready: false, not_ready: 'log was deleted'}`, `{}, {}, {}`, "bad not ready"},
		{"memory to spare", `{memory: {state: 79, limit: 100}}`, `{}`, ""},
		{"memory low", `{memory: {state: 80, limit: 100}}`, `{}`, "warn memory low"},
		{"several problems", `{memory: {state: 100, limit: 100}}`, `{}, {revision: 5000}, ` + down, "bad memory full,warn catching up,warn degraded"},
		{"failing retention", `{backup: {every: 60, age: 1, name: 'n', retention_problem: 'denied'}}`, `{}`, "warn retention failing"},
		{"three zones", `{}`, `{zone: 'x'}, {zone: 'y'}, {zone: 'z'}, {zone: 'x', voter: false}, {voter: false}`, ""},
		{"two zones", `{}`, `{zone: 'x'}, {zone: 'x'}, {zone: 'z'}`, "warn critical zone"},
		{"one of three zones down", `{}`, `{zone: 'x'}, {zone: 'y'}, {zone: 'z', error: 'down'}`, "warn degraded,warn critical zone"},
		{"two of three zones down", `{ready: false, leader: ''}`, `{zone: 'x'}, {zone: 'y', error: 'down'}, {zone: 'z', error: 'down'}`, "bad no quorum"},
		{"voters without zones", `{}`, `{zone: 'x'}, {}, {}`, "warn without a label"},
		{"mirror", `{role: 'mirror', upstream: 'a'}`, `{}`, ""},
		{"slow mirror", `{role: 'mirror', upstream: 'a', staleness: 3}`, `{}`, "warn catching up"},
		{"mirror in an election", `{role: 'mirror', upstream: 'a', staleness: 1, ready: false, leader: ''}`, `{}`, "bad no leader"},
		{"cut-off mirror", `{role: 'mirror', staleness: 3, ready: false, leader: ''}`, down, "bad cut off"},
		{"stopped", `{role: 'stopped', ready: false}`, down, "bad stopped"},
	} {
		got := v.text(fmt.Sprintf(`diagnose({role: 'follower', ready: true, leader: 'b', revision: 1, ...%s},
			[%s].map((member, i) => ({id: 'abcde'[i], self: i === 0, voter: true, revision: 1, ...member}))).map(({kind, label = 'without a label'}) => kind + ' ' + label).join()`,
			test.status, test.members))
		if got != test.want {
			t.Errorf("%s: findings %q, want %q", test.name, got, test.want)
		}
	}
}
