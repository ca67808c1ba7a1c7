package main

import (
	"fmt"
	"iter"
	"math"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/cpctl/cpctl/test/bench/nodes"
)

// report is the table, and the goals that it has to do with.
type report struct {
	w      *tabwriter.Writer
	etcd   bool // the goals are those against etcd
	calls  bool // a table of calls was printed, whose columns need an explanation
	goals  int
	missed []string
}

func newReport(etcd bool) *report {
	return &report{etcd: etcd, w: tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)}
}

// measure does kinds of work at every level. The two systems and their twins take turns. Every other round
// is in reverse order, so that a machine that gets slower or faster favors neither.
func (p plan) measure(r *report, ours, theirs system, kinds ...string) error {
	if len(kinds) == 0 {
		return nil
	}
	systems := []system{ours, theirs} // ours have the even indexes
	for i := range 2 * p.twins {
		twin, err := systems[i%2].twin(i/2 + 2)
		if err != nil {
			return fmt.Errorf("start another cluster for -self: %w", err)
		}
		defer twin.end()
		systems = append(systems, twin)
	}
	var sides []*side
	for _, s := range systems {
		sides = append(sides, &side{s, 1}) // each began with one document
	}

	fmt.Fprintf(r.w, "work\tclients\t%[1]s/s\t%[2]s/s\t%[3]s%[1]s p99\t%[2]s p99\t%[3]s%[1]s CPU\t%[2]s CPU\t%[3]s\n", ours.name(), theirs.name(), "ratio\tgoal\t95%\tself\ttheirs\t")
	r.calls = true
	defer resume(ours, theirs)
	for i, kind := range kinds {
		if i > 0 && writes(kinds[i-1]) && !writes(kind) {
			if err := p.finish(systems...); err != nil {
				return err
			}
		}
		for _, callers := range p.levels {
			turns := make([][]turn, len(sides))
			for round := range p.pairs {
				for k, one := range inTurn(sides, round) {
					if err := alone(one, slices.Concat(systems[:k], systems[k+1:])...); err != nil {
						return err
					}
					t, err := one.run(kind, callers, p.turn)
					if err != nil {
						return fmt.Errorf("%s: %s, %d callers: %w", one.name(), labels[kind], callers, err)
					}
					turns[k] = append(turns[k], t)
				}
			}
			r.row(kind, callers, turns)
			fmt.Fprintf(os.Stderr, "%s, %d callers: %.0f and %.0f a second\n", labels[kind], callers, median(turns[0], rate), median(turns[1], rate))
		}
	}
	return r.w.Flush()
}

// inTurn yields the sides of a comparison, in reverse order in every other round.
func inTurn[T any](sides []T, round int) iter.Seq2[int, T] {
	if round%2 == 1 {
		return slices.Backward(sides)
	}
	return slices.All(sides)
}

// idle measures what both take of a processor while nobody calls them.
func (p plan) idle(r *report, ours, theirs system) error {
	defer resume(ours, theirs)
	if err := p.finish(ours, theirs); err != nil {
		return err
	}
	var us, them []float64
	for range min(p.pairs, 7) {
		for _, one := range []struct {
			system
			other system
			to    *[]float64
		}{{ours, theirs, &us}, {theirs, ours, &them}} {
			if err := alone(one, one.other); err != nil {
				return err
			}
			share, err := idleShare(one, p.longTurn())
			if err != nil {
				return fmt.Errorf("%s, idle: %w", one.name(), err)
			}
			*one.to = append(*one.to, share)
		}
	}

	mine, other := nodes.Median(us), nodes.Median(them)
	fmt.Fprintf(r.w, "idle, of a processor\t%s\t%s\tgoal\t\n", ours.name(), theirs.name())
	fmt.Fprintf(r.w, "all nodes\t%.1f%%\t%.1f%%\t%s\t\n", 100*mine, 100*other, r.judge(subject{"idle", 0, share}, 100*mine))
	return r.w.Flush()
}

func rate(t turn) float64 { return t.rate }
func p99(t turn) float64  { return float64(t.p99) }
func cpu(t turn) float64  { return float64(t.cpu) }

// row prints the turns of all clusters, which alternate between ours and theirs.
func (r *report) row(kind string, callers int, clusters [][]turn) {
	var ours, theirs [][]turn
	for pair := range slices.Chunk(clusters, 2) {
		ours, theirs = append(ours, pair[0]), append(theirs, pair[1])
	}
	us, them := slices.Concat(ours...), slices.Concat(theirs...)
	compare := func(what string, of func(turn) float64) {
		r.ratio(subject{kind, callers, what}, ratio(us, them, of))
		fmt.Fprintf(r.w, "%s\t%s\t%s\t", confidence(us, them, of), spread(ours, of), spread(theirs, of))
	}
	fmt.Fprintf(r.w, "%s\t%d\t%.0f\t%.0f\t", labels[kind], callers, median(us, rate), median(them, rate))
	compare(perSecond, rate)
	fmt.Fprintf(r.w, "%s\t%s\t", ms(median(us, p99)), ms(median(them, p99)))
	compare(slowest, p99)
	fmt.Fprintf(r.w, "%s\t%s\t", seconds(median(us, cpu)), seconds(median(them, cpu)))
	compare(processor, cpu)
	fmt.Fprintln(r.w)
}

// confidence returns the 95% confidence interval of the median ratio, from the sign test. The number of ratios
// below the true median is binomial, with a standard deviation of half the square root of their count.
func confidence(us, them []turn, of func(turn) float64) string {
	var ratios []float64
	for i := range us {
		ratios = append(ratios, of(us[i])/of(them[i]))
	}
	slices.Sort(ratios)
	n := float64(len(ratios))
	outside := int(math.Floor((n - 1 - 1.96*math.Sqrt(n)) / 2))
	if outside < 0 {
		return "" // too few turns
	}
	return fmt.Sprintf("%.2f-%.2f", ratios[outside], ratios[len(ratios)-1-outside])
}

// spread returns the range of the ratios between any two clusters of the same binary.
func spread(clusters [][]turn, of func(turn) float64) string {
	var ratios []float64
	for i, a := range clusters {
		for _, b := range clusters[:i] {
			ratios = append(ratios, ratio(a, b, of), 1/ratio(a, b, of))
		}
	}
	if len(ratios) == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f-%.2f", slices.Min(ratios), slices.Max(ratios))
}

// ratio is two columns: a figure and its goal.
func (r *report) ratio(s subject, figure float64) {
	fmt.Fprintf(r.w, "%.2f\t%s\t", figure, r.judge(s, figure))
}

// end says what the columns are, and which goals are missed.
func (r *report) end() {
	if r.calls {
		fmt.Println("CPU: seconds of all servers for 10,000 calls; ratio: the median of those of the turns, each with its neighbor; 95%: its confidence interval")
		fmt.Println("self, theirs: the same ratio between the clusters of one system; a ratio shows a difference only if its interval is outside both ranges")
	}
	for _, l := range r.missed {
		fmt.Println(l)
	}
	if r.goals > 0 {
		fmt.Printf("%d of %d goals met\n", r.goals-len(r.missed), r.goals)
	}
}

func median[T any](turns []T, of func(T) float64) float64 { return nodes.Median(each(turns, of)) }

// ratio is the median of the ratios of turns that followed each other.
func ratio[T any](us, them []T, of func(T) float64) float64 {
	return nodes.Ratio(each(us, of), each(them, of))
}

func each[T any](turns []T, of func(T) float64) (all []float64) {
	for _, t := range turns {
		all = append(all, of(t))
	}
	return all
}

func ms(ns float64) string      { return time.Duration(ns).Round(10 * time.Microsecond).String() }
func seconds(ns float64) string { return fmt.Sprintf("%.2fs", ns/1e9) }
