package members

import (
	"errors"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestSurveyReportsAllMembersOnEveryNode(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Nodes[v.Leader()]
		for _, peer := range v.Peers {
			v.Net.Delay(leader.Status().ID, peer.ID, time.Millisecond) // so that a write takes some time
		}
		if _, err := leader.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1); err != nil {
			t.Fatal(err)
		}
		v.Converged()
		for _, node := range v.Nodes {
			reports := node.Survey(testcluster.Within(t, time.Minute))
			checkReports(t, v, reports, "")
			for _, report := range reports {
				if (report.Writes == 1) != report.Leader || (report.WriteTime > 0) != report.Leader {
					t.Errorf("%s tells of %d writes in %v", report.ID, report.Writes, report.WriteTime)
				}
			}
		}
	})
}

func TestSurveyNamesTheMemberThatDoesNotAnswer(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		silent, leader := v.Follower(), v.Leader()
		v.Net.Isolate(silent)
		time.Sleep(5 * time.Second)
		if _, err := v.Nodes[leader].Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // until the other member has the write too
		checkReports(t, v, v.Nodes[leader].Survey(testcluster.Within(t, time.Minute)), silent)
		for _, report := range v.Nodes[silent].Survey(testcluster.Within(t, time.Minute)) {
			if (report.Err == nil) != report.Self {
				t.Errorf("to the node that is cut off %s says %v", report.ID, report.Err)
			}
		}
	})
}

func TestSurveyOfAClosedNode(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		v.StopAll()
		if reports := node.Survey(t.Context()); len(reports) != 1 || !errors.Is(reports[0].Err, cluster.ErrClosed) {
			t.Errorf("%+v", reports)
		}
	})
}

// checkReports compares reports with each node's own status, except for the unreachable member.
func checkReports(t *testing.T, v *testcluster.Virtual, reports []cluster.MemberReport, silent string) {
	t.Helper()
	if len(reports) != len(v.Peers) {
		t.Fatalf("%d reports of %d members", len(reports), len(v.Peers))
	}
	for i, report := range reports {
		if report.ID != v.Peers[i].ID {
			t.Errorf("report %d is of %s", i, report.ID)
		}
		if report.ID == silent {
			if report.Err == nil || strings.Contains(report.Err.Error(), "of kind") || report.Role != "" {
				t.Errorf("the member that is cut off has reported %+v", report)
			}
			continue
		}
		s := v.Nodes[report.ID].Status()
		if report.Err != nil || report.Role != s.Role || report.Term != s.Term || report.Ready != s.Ready ||
			report.Revision != s.Revision || report.Items != s.Items || report.DiskLow != s.DiskLow ||
			report.Version == "" || report.KnownLevel != s.KnownLevel {
			t.Errorf("report %+v for a node with status %+v", report, s)
		}
	}
}
