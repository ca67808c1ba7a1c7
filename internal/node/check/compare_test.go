package check

import (
	"strings"
	"testing"
)

func TestMajorityDigestNeedsMoreThanHalfOfTheVoters(t *testing.T) {
	for _, c := range []struct {
		voters  int
		own     string
		answers string // one digest letter per voter
		right   string
		others  string
	}{
		{3, "a", "aaa", "a", ""},
		{3, "a", "aba", "a", "2"},
		{3, "b", "aba", "a", "2"},
		{3, "a", "abc", "", "23"},
		{3, "a", "ab", "", "2"},
		{3, "a", "aa", "a", ""},
		{3, "a", "a", "", ""},
		{2, "a", "ab", "", "2"},
		{1, "b", "a", "a", ""}, // the caller is a non-voter
		{4, "a", "aabb", "", "34"},
		{5, "a", "aabb", "", "34"},
		{5, "b", "aabba", "a", "34"},
		{5, "b", "aab", "", "12"},
	} {
		var answers []answer
		for i := range c.answers {
			answers = append(answers, answer{string(rune('1' + i)), c.answers[i : i+1]})
		}
		right, others := majority(c.voters, c.own, answers)
		if right != c.right || strings.Join(others, "") != c.others {
			t.Errorf("%d voters, %s asks, %s: %q is right and %q are not, want %q and %q", c.voters, c.own, c.answers, right, strings.Join(others, ""), c.right, c.others)
		}
	}
}
