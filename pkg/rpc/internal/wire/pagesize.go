package wire

// PageBytes limits the total size of the documents in a page. It is well below [MaxFrame]. Stored
// sizes are an upper bound, because View never makes a document longer.
const PageBytes = 512 << 10
