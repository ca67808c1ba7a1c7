package convert

import (
	"regexp"
	"regexp/syntax"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// hasPlaceholder would silently miss a pattern that matches text without a sign.
func TestPlaceholderPatternsAllNeedASign(t *testing.T) {
	for _, pattern := range []*regexp.Regexp{template(), namedPlaceholder()} {
		tree, err := syntax.Parse(pattern.String(), syntax.Perl)
		require.NoError(t, err)
		assert.True(t, needsSign(tree), "add the sign of each alternative to hasSign: %s", pattern)
	}
}

// needsSign reports whether hasSign is certain to be true for every match of an expression.
func needsSign(re *syntax.Regexp) bool {
	switch re.Op {
	case syntax.OpLiteral:
		return hasSign(string(re.Rune))
	case syntax.OpCharClass:
		for pair := range slices.Chunk(re.Rune, 2) {
			for r := pair[0]; r <= pair[1]; r++ {
				if !hasSign(string(r)) {
					return false
				}
			}
		}
		return true
	case syntax.OpConcat, syntax.OpCapture, syntax.OpPlus:
		return slices.ContainsFunc(re.Sub, needsSign)
	case syntax.OpAlternate:
		return !slices.ContainsFunc(re.Sub, func(sub *syntax.Regexp) bool { return !needsSign(sub) })
	}
	return false
}
