/**
 * raft-lab: a page on which skein's own Raft core runs step by step. Only the code in `page/` may use the DOM.
 *
 * May import: base, raft/core, web. Must never know: peers, the command line.
 * @module
 */
export {}
