package parallel

import (
	"errors"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
)

func TestWorkersProcessEachItemOnce(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	for _, length := range []int{0, 1, 9, 10, 29, 30, 31, 1000} {
		done := make([]atomic.Int32, length)
		parts := make([]atomic.Int32, Count(length, 10))
		Parts(length, 10, func(part, from, to int) {
			parts[part].Add(1)
			for i := from; i < to; i++ {
				done[i].Add(1)
			}
		})

		for i := range done {
			if n := done[i].Load(); n != 1 {
				t.Errorf("of %d items number %d was done %d times", length, i, n)
			}
		}
		for i := range parts {
			if n := parts[i].Load(); n != 1 {
				t.Errorf("of %d items part %d was done %d times", length, i, n)
			}
		}
		if want := max(1, min(3, length/10)); len(parts) != want {
			t.Errorf("%d items have %d parts, want %d", length, len(parts), want)
		}
	}
}

func TestResultsDoNotDependOnTheNumberOfProcessors(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	failures := []error{nil, nil, errors.New("first"), nil, nil, errors.New("second")}
	for processors := 1; processors <= len(failures); processors++ {
		runtime.GOMAXPROCS(processors)
		if err := Each(len(failures), 1, func(i int) error { return failures[i] }); err != failures[2] {
			t.Errorf("%d processors: Each = %v, want the first error", processors, err)
		}
		if got, want := Map([]int{1, 2, 3}, 1, strconv.Itoa), []string{"1", "2", "3"}; !slices.Equal(got, want) {
			t.Errorf("%d processors: Map = %q, want %q", processors, got, want)
		}
	}
}
