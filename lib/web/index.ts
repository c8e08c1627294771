/**
 * web: the pages that skein shows in a browser. Only the code in a `page/` folder may use the DOM.
 *
 * May import: base, raft/core. Must never know: peers, the command line.
 * @module
 */
export { readPage } from './read-page.js'
