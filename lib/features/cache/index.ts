/**
 * cache: the code behind `skein/cache`, a cache that all processes of an app share. Entries are kept in the leader's memory and
 * not in the Raft log, so any of them may be evicted, and a new leader starts empty.
 * @module
 */
export {}
