/**
 * web: skein's HTTP interfaces. `dashboard/` is the web UI and its server, and `monitoring/` serves Prometheus metrics and health
 * probes. Code in a `page/` folder runs in the browser, and only that code may use the DOM.
 *
 * May import: base, model, contract. Must never know: peers, the command line.
 * @module
 */
export {}
