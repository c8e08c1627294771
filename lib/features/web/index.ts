/**
 * web: the pages that skein shows in a browser, and the monitoring endpoints. Only the code in a `page/` folder may use the DOM.
 *
 * May import: base, model, contract. Must never know: peers, the command line.
 * @module
 */
export {}
