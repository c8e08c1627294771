/**
 * `skein/socket.io`: an adapter that makes broadcasts and rooms work across all instances of an app.
 * @module
 */

export { type AdapterOptions, createAdapter } from '../frontends/adapters/socket-io/index.js'
