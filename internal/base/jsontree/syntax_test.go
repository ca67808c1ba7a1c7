package jsontree

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSyntaxErrorIsTheSameInEveryGoRelease(t *testing.T) {
	for _, c := range []struct {
		text, message string
		offset        int
	}{
		{`{"a":"pa\uSECRET"}`, "invalid escape sequence in string", 8},
		{`{"a":"pa\Secret"}`, "invalid escape sequence in string", 8},
		{`{"a":"\ud800\uSECRET"}`, "invalid escape sequence in string", 12},
		{`{"a":Secret}`, "invalid character looking for beginning of value", 5},
		{`{"a":'Secret'}`, "invalid character looking for beginning of value", 5},
		{`{"a":éSecret}`, "invalid character looking for beginning of value", 5},
		{`{"a":nSecret}`, "invalid character in literal null (expecting 'u')", 6},
		{`{"a":- 1}`, "invalid character in numeric literal", 6},
		{`{"a":1,}`, "invalid character '}' looking for beginning of object key string", 7},
		{`{"a":1`, "unexpected end of JSON input", 5},
		{``, "unexpected end of JSON input", 0},
	} {
		message, offset, ok := SyntaxError([]byte(c.text), json.Unmarshal([]byte(c.text), new(any)))
		assert.True(t, ok, "%s is a syntax error", c.text)
		assert.Equal(t, c.message, message, c.text)
		assert.Equal(t, c.offset, offset, "offset in %s", c.text)
	}
	if _, _, ok := SyntaxError([]byte("1"), json.Unmarshal([]byte("1"), new(string))); ok {
		t.Error("a type error counts as a syntax error")
	}
}

func TestParseQuotesNoPartOfAString(t *testing.T) {
	if _, faults := Parse([]byte(`{"a":"pa\uQWXY"}`)); len(faults) != 1 || strings.Contains(faults[0].Message, "Q") {
		t.Errorf("faults = %q, want one that does not quote the string", faults)
	}
}
