package health

import (
	"math"
	"slices"

	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/policy"
)

// A group's priority is the sum over the instances in a node's file. A file with a further instance therefore wins,
// which brings that instance to the only node with its hooks. It must not also outweigh a failing check.

// A score is a node's priority, and what its failing checks have taken off.
type score struct{ priority, penalty int }

// sharedScores returns the nodes' scores over the instances that all files have, by node ID. It returns nil if the
// whole sums can be compared: no node with further instances fails more than another node.
func sharedScores(reports map[string]Seen) map[string]score {
	files := comparableFiles(reports)
	copies := make(map[string]int) // by the instance's name
	fewest := math.MaxInt
	for _, instances := range files {
		fewest = min(fewest, len(instances))
		for _, in := range instances {
			copies[in.Name]++
		}
	}
	scores := make(map[string]score, len(files))
	var mostWithFurther int
	for id, all := range files {
		shared := slices.DeleteFunc(slices.Clone(all), func(in check.InstanceReport) bool { return copies[in.Name] < len(files) })
		s := scoreOf(shared)
		if len(shared) == 0 { // a file has renamed or merged the instances
			s = scaledScoreOf(all, fewest)
		}
		s.priority += reports[id].Check.Priority - reports[id].Check.Unpreferred().Priority
		if scores[id] = s; len(shared) < len(all) {
			mostWithFurther = max(mostWithFurther, s.penalty)
		}
	}
	for _, s := range scores {
		if s.penalty < mostWithFurther {
			return scores
		}
	}
	return nil
}

// comparableFiles returns the instances in the files of the reporting nodes. It returns nil if no check fails, or
// if a report was abridged.
func comparableFiles(reports map[string]Seen) map[string][]check.InstanceReport {
	degraded, abridged := false, false
	for _, h := range reports {
		degraded, abridged = degraded || h.Check.Degraded, abridged || h.Check.Omitted > 0
	}
	if !degraded || abridged {
		return nil
	}
	files := make(map[string][]check.InstanceReport)
	for id, h := range reports {
		if filed := h.Check.Filed(); len(filed) > 0 && h.Age <= policy.MaxReportAge {
			files[id] = filed
		}
	}
	return files
}

func scoreOf(instances []check.InstanceReport) (sum score) {
	for _, in := range instances {
		sum.priority += in.Effective
		if in.Degraded { // a check without a result has not failed
			sum.penalty += in.Healthy() - in.Effective
		}
	}
	return sum
}

// scaledScoreOf returns the score of count average instances. It rounds against the node, so that a small weight still counts.
func scaledScoreOf(instances []check.InstanceReport, count int) score {
	sum, n := scoreOf(instances), len(instances)
	return score{sum.priority * count / n, (sum.penalty*count + n - 1) / n}
}
