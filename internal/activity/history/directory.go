package history

import "context"

// PagesIn returns a function that answers queries from the files in a directory that no node writes to. It lists
// them only once, so each page continues where the last one ended.
func PagesIn(dir string) (Fetch, error) {
	files, err := list(dir)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, q Query) (*Page, error) { return pageOf(ctx, files, q) }, nil
}
