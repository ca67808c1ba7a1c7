package wire

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/cpctl/cpctl/pkg/cluster"
	"github.com/cpctl/cpctl/pkg/mutation"
)

// documentCarrier is a response that contains documents. The documents are sent verbatim after the
// response's JSON, each preceded by a zero byte, which JSON never contains. If they were embedded,
// encoding/json would scan each one once when sending and twice when receiving, which takes a fifth
// of the CPU time of a read.
//
// takeDocuments removes the documents from the response until restore is called. setDocuments adds
// the received documents.
type documentCarrier interface {
	takeDocuments() (documents []json.RawMessage, restore func())
	setDocuments(documents []json.RawMessage) error
}

// encode writes the body of a frame.
func encode(to *bytes.Buffer, body any) error {
	var documents []json.RawMessage
	if c, ok := body.(documentCarrier); ok {
		var restore func()
		documents, restore = c.takeDocuments()
		defer restore()
	}

	if err := json.NewEncoder(to).Encode(body); err != nil {
		return err
	}
	to.Truncate(to.Len() - 1) // drop the newline that Encode appends
	for _, d := range documents {
		to.WriteByte(0)
		to.Write(d)
	}
	return nil
}

// Decode is the inverse of encode. It copies the documents, because the caller may
// clear b.
func Decode(b []byte, body any) error {
	b, rest, attached := bytes.Cut(b, []byte{0})
	if err := json.Unmarshal(b, body); err != nil || !attached {
		return err
	}

	c, ok := body.(documentCarrier)
	if !ok {
		return errors.New("unexpected documents in the response")
	}

	var documents []json.RawMessage
	for one := range bytes.SplitSeq(rest, []byte{0}) {
		documents = append(documents, bytes.Clone(one))
	}
	return c.setDocuments(documents)
}

// documentFields returns a pointer to the response's single document or to its list of documents.
// Both are nil if the response type has no documents.
func (r *Reply[T]) documentFields() (one *json.RawMessage, many *[]json.RawMessage) {
	switch v := any(r.Value).(type) {
	case *cluster.GetAnswer:
		if v != nil {
			one = &v.Document
		}
	case *mutation.Answer:
		if v != nil {
			one = &v.Document
		}
	case *cluster.ListAnswer:
		if v != nil {
			many = &v.Items
		}
	}

	return one, many
}

func (r *Reply[T]) takeDocuments() (documents []json.RawMessage, restore func()) {
	one, many := r.documentFields()
	switch {
	case one != nil && len(*one) > 0:
		saved := *one
		*one = nil
		return []json.RawMessage{saved}, func() { *one = saved }
	case many != nil && len(*many) > 0:
		saved := *many
		*many = nil
		return saved, func() { *many = saved }
	}

	return nil, func() {}
}

func (r *Reply[T]) setDocuments(documents []json.RawMessage) error {
	one, many := r.documentFields()
	switch {
	case one != nil && len(documents) == 1:
		*one = documents[0]
	case many != nil:
		*many = documents
	default:
		return errors.New("the received documents do not match the response type")
	}

	return nil
}
