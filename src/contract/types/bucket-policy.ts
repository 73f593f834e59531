/** How a bucket resolves concurrent writes to a key. See docs/reference/config.md. */
export type BucketPolicy = 'lww' | 'fww' | 'siblings' | 'counter' | 'set' | 'leader' | 'record';
