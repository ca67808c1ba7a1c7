// Package changes has the commands that look back and keep up: "cpctl history" shows what was changed and by whom,
// "cpctl undo" takes a change back, and "cpctl watch" prints changes as they come. "get --revision" shows an object as
// it was. "cpctl request get" reports the outcome of an earlier request.
package changes
