// By itself: the library's types name it, and must not lead to those of Node.js, as the replica's do.

/** How many peers, the one that is asked included. */
export type Quorum = number | 'majority' | 'all';
