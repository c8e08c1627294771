/**
 * The Raft lab (`skein lab`): an interactive web page for teaching Raft. It runs skein's real Raft core on simulated servers,
 * step by step. Students inject failures and switch off rules to see why each rule is needed. Runs are deterministic, so a URL
 * can reproduce one. Only the code in `page/` may use the DOM.
 *
 * May import: base, raft/core, web. Must never know: peers, the command line.
 * @module
 */
export {}
