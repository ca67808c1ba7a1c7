package wire

// PageBytes limits the total size of the documents in a page. It is well below [MaxFrame]. The limit
// is checked against the stored sizes, which is safe because removing secrets for display never makes
// a document longer.
const PageBytes = 512 << 10
